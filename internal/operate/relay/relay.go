// Package relay tunnels HTTP requests over the Raft transport, so that an operator can reach every process of a cluster
// through a single admin port.
//
// A request is split into RPCs ("calls") that each carry at most one piece of a body, so even a large backup needs
// little memory. Calls are not retried: if one fails, the request fails.
package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/raft"
)

const (
	pieceBytes = 128 << 10 // the maximum size of the body piece in one call
	// holdTime is how long the server waits for the HTTP handler's output. It then sends an empty reply, and the client
	// polls again.
	holdTime = time.Second
	callTime = 15 * time.Second // the timeout of one call, long enough for a slow link
	// idleTime is how long a client may be silent before the server cancels its request.
	idleTime = 30 * time.Second
)

// Call sends a message to the [Server] of a process, and returns the answer.
type Call func(ctx context.Context, to raft.PeerID, message []byte) ([]byte, error)

// PageHeader marks the requests that the buttons of the web page send.
const PageHeader = "Raft-Page"

// Request holds the parts of an HTTP request that are relayed. Credentials are not among them.
type Request struct {
	Method, URL string // the URL is a path and a query
	Type        string // the Content-Type of the body
	Length      int64  // the length of the body, or -1 if unknown
	// FromPage is true if the request has the header [PageHeader].
	FromPage bool
	// Body is nil if the request has no body.
	Body io.Reader
}

// ErrNotSent means that a [Call], or a whole request, has surely not reached its process.
var ErrNotSent = errors.New("the request was not delivered")

var errAborted = errors.New("the process has aborted its response")

// Do relays r to the given process, and writes the response to w. After an error, w may contain a partial response, and
// the request may have taken effect.
func (call Call) Do(ctx context.Context, to raft.PeerID, r Request, w http.ResponseWriter) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	id := rand.Uint64()
	// ended is closed once the whole response has arrived, so that keepAlive does not abort the request.
	ended := make(chan struct{})
	go call.keepAlive(ctx, to, id, ended)

	next := head{ID: id, Method: r.Method, URL: r.URL, Type: r.Type, Length: r.Length, FromPage: r.FromPage}
	var piece []byte
	for body := r.Body; ; {
		if body != nil && !next.Sends {
			var err error
			if piece, next.Last, err = readPiece(body); err != nil {
				return fmt.Errorf("read the request: %w", err)
			}
			next.Sends = true
			if next.Last {
				body = nil
			}
		}
		answer, data, err := call.exchange(ctx, to, next, piece)
		if errors.Is(err, ErrNotSent) && next.Method == "" {
			// Don't wrap ErrNotSent, because part of the request has already reached the server.
			return fmt.Errorf("the request was interrupted: %v", err)
		} else if err != nil {
			return err
		}
		next = head{ID: id, Sends: next.Sends, Last: next.Last}
		if answer.Taken {
			next, piece = head{ID: id}, nil
		}
		if answer.Status != 0 { // the handler wants no more of the body
			next, piece, body = head{ID: id}, nil, nil
			beginResponse(w, answer)
		}
		if len(data) > 0 {
			if _, err := w.Write(data); err != nil {
				return err
			}
		}
		if answer.Last {
			close(ended)
			if answer.Abort {
				return errAborted
			}
			return nil
		}
	}
}

// beginResponse writes the status and the header of a relayed response.
func beginResponse(w http.ResponseWriter, answer head) {
	if answer.Length > 0 {
		w.Header().Set("Content-Length", strconv.FormatInt(answer.Length, 10))
	}
	maps.Copy(w.Header(), answer.Header)
	w.WriteHeader(answer.Status)
}

// readPiece reads the next piece of a body. Unlike io.ReadFull, it distinguishes a truncated body from its regular end.
func readPiece(body io.Reader) (piece []byte, last bool, err error) {
	piece, err = io.ReadAll(io.LimitReader(body, pieceBytes))
	return piece, len(piece) < pieceBytes, err
}

func (call Call) exchange(
	ctx context.Context, to raft.PeerID, h head, data []byte,
) (head, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	answer, err := call(ctx, to, encode(h, data))
	if err != nil {
		return head{}, nil, err
	}
	return decode(answer)
}

// keepAlive pings the server so that the request does not time out while the client stalls. When ctx ends, it aborts
// the request. Errors are harmless, because the server cancels idle requests.
func (call Call) keepAlive(ctx context.Context, to raft.PeerID, id uint64, ended <-chan struct{}) {
	tick := time.NewTicker(idleTime / 6)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-tick.C:
			_, _, _ = call.exchange(ctx, to, head{ID: id, Keep: true}, nil)
		case <-ctx.Done():
		}
	}
	select {
	case <-ended:
	default:
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), holdTime)
		defer cancel()
		_, _, _ = call.exchange(ctx, to, head{ID: id, Abort: true}, nil)
	}
}
