package main

import (
	"bytes"
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"time"
	"unicode/utf8"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

const (
	requestTime = 5 * time.Second
	maxValue    = 1 << 20
	forwarded   = "Shards-Forwarded" // the header that keeps a request from being forwarded again
)

var client = &http.Client{Transport: &http.Transport{
	DialContext: (&net.Dialer{Timeout: time.Second}).DialContext, MaxIdleConnsPerHost: 64,
}}

func (s *server) handler() http.Handler {
	mux := http.NewServeMux()
	for _, method := range []string{"GET", "PUT", "DELETE"} {
		mux.HandleFunc(method+" /kv/{key}", s.serveKey)
	}
	return mux
}

// admin returns the handler of the admin API under /raft/, including the routes that raftctl uses to move replicas.
func (s *server) admin(opts ...admin.Option) http.Handler {
	moves := admin.Replicas{Start: s.startShard, Deleted: s.forgetShard, Zone: s.self.Zone}
	return admin.HostHandler(s.host, append(opts, admin.WithReplicas(moves))...)
}

// authorize lets everybody look at the groups, and those with the password change them.
func authorize(r *http.Request) error {
	want := os.Getenv("SHARDS_PASSWORD")
	_, got, _ := r.BasicAuth()
	if r.Method == http.MethodGet ||
		(want != "" && subtle.ConstantTimeCompare([]byte(got), []byte(want)) == 1) {
		return nil
	}
	return admin.ErrPassword
}

type response struct {
	code int
	body []byte
}

// elsewhere is the response of a process that does not serve the shard. The request had no effect, so the caller should
// try another process.
var elsewhere = response{http.StatusMisdirectedRequest, []byte("the shard is not here\n")}

// failure returns an error response. Status 503 means that nothing was written, so a retry is safe. Status 504 means
// that the write may have happened.
func failure(err error, maybeWritten bool) response {
	if maybeWritten {
		return response{http.StatusGatewayTimeout, []byte(err.Error() + "\n")}
	}
	return response{http.StatusServiceUnavailable, []byte(err.Error() + "\n")}
}

func (s *server) serveKey(w http.ResponseWriter, r *http.Request) {
	ctx, key := r.Context(), r.PathValue("key")
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxValue))
	if err != nil || !utf8.ValidString(key) {
		http.Error(w, "need a key in UTF-8, and a value of at most 1 MiB", http.StatusBadRequest)
		return
	}
	g, answer := s.layout.groupOf(key), elsewhere
	if sh := s.local(g); sh != nil {
		answer = sh.serve(ctx, r.Method, key, value)
	}
	if answer.code == elsewhere.code && r.Header.Get(forwarded) == "" {
		answer = s.forward(ctx, g, r, value)
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.WriteHeader(answer.code)
	_, _ = w.Write(answer.body) // an error means that the client has gone
}

// serve answers a request on any replica of the shard. The library forwards writes to the leader, and asks the leader
// to confirm reads.
func (sh *shard) serve(ctx context.Context, method, key string, value []byte) response {
	var err error
	answer := response{code: http.StatusNoContent}
	switch method {
	case http.MethodDelete:
		value = nil
		fallthrough
	case http.MethodPut:
		data, _ := json.Marshal(command{key, value})
		_, err = sh.node.Apply(ctx, data)
	default:
		answer, err = node.Query(ctx, sh.node, func() (response, error) {
			if value := sh.store.get(key); value != nil {
				return response{http.StatusOK, value}, nil
			}
			return response{code: http.StatusNotFound}, nil
		})
	}
	switch outcome := raft.OutcomeOf(err); {
	case outcome == raft.Committed:
		return answer
	case outcome == raft.NotAppended && !raft.IsTimeout(err) && !errors.Is(err, raft.ErrBusy):
		return elsewhere // this replica has just moved away, or has failed
	default:
		return failure(err, outcome == raft.Unknown)
	}
}

// forward sends a request to the process that last served the shard, and then to the others until one serves it.
func (s *server) forward(
	ctx context.Context, g raft.GroupID, r *http.Request, value []byte,
) response {
	s.mu.RLock()
	last := s.routes[g]
	s.mu.RUnlock()
	if last != "" {
		if answer := s.ask(ctx, g, last, r, value); answer.code != elsewhere.code {
			return answer
		}
	}
	// Read the layout file again, because processes may have been added to it since startup.
	current, _, err := readLayout(s.layoutFile)
	if err != nil {
		return failure(err, false)
	}
	for _, i := range rand.Perm(len(current.Processes)) {
		if addr := current.Processes[i].HTTP; addr != last && addr != s.self.HTTP {
			if answer := s.ask(ctx, g, addr, r, value); answer.code != elsewhere.code {
				return answer
			}
		}
	}
	return failure(errors.New("no process that answers has the shard "+string(g)), false)
}

// ask forwards a request to the process at addr, and remembers whether that process serves the shard.
func (s *server) ask(
	ctx context.Context, g raft.GroupID, addr string, r *http.Request, value []byte,
) response {
	answer, err := send(ctx, r.Method, "http://"+addr+r.URL.EscapedPath(), value,
		http.Header{forwarded: {"1"}})
	var op *net.OpError
	if (errors.As(err, &op) && op.Op == "dial") || (err != nil && r.Method == http.MethodGet) {
		answer = elsewhere
	} else if err != nil {
		answer = failure(err, true) // don't retry: a duplicate could overwrite a later write
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.routes[g] = addr
	if answer.code > http.StatusNotFound {
		delete(s.routes, g)
	}
	return answer
}

func send(ctx context.Context, method, url string, body []byte, h http.Header) (response, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return response{}, err
	}
	maps.Copy(request.Header, h)
	answer, err := client.Do(request)
	if err != nil {
		return response{}, err
	}
	defer answer.Body.Close()
	body, err = io.ReadAll(answer.Body)
	return response{answer.StatusCode, body}, err
}
