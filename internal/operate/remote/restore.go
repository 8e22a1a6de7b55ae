package remote

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/url"
	"os"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/raft"
	store "github.com/jraft-go/jraft/snapshot"
)

// Upload is a backup to restore.
type Upload struct {
	// Body returns the whole backup anew for each member that is tried.
	Body func(context.Context) (io.ReadCloser, error)
	// Size is -1 if it is unknown.
	Size int64
	// Cluster is the cluster that receives the backup. It is used only if package cluster manages the group.
	Cluster string
}

// Restore replaces the state of the group with a backup, and returns the member's answer. hold has that parameter, or is nil.
func (c *Client) Restore(ctx context.Context, u Upload, hold url.Values) (json.RawMessage, error) {
	type answer struct {
		Restored bool `json:"restored"`
	}
	r := Request{Path: "/restore", Parameters: hold, Upload: func(ctx context.Context) (io.ReadCloser, int64, error) {
		body, err := u.Body(ctx)
		if err != nil || c.name == "" {
			return body, u.Size, err
		}
		return renameToID(body, u.Cluster, raft.GroupID(c.group)), -1, nil
	}}
	_, raw, err := Call(ctx, c, r, func(a answer) bool { return a.Restored })
	return raw, err
}

// Stream is a backup that can be read only once. It can be offered to one member after another, until one begins to read it.
type Stream struct {
	Reader io.Reader
	// latest is the body of the latest request, or nil.
	latest *offer
}

// Withdraw keeps the latest request from reading the stream, and reports whether it is still unread.
func (s *Stream) Withdraw() bool { return s.latest == nil || s.latest.settle(withdrawn) }

// Body is for [Upload].
func (s *Stream) Body(context.Context) (io.ReadCloser, error) {
	if !s.Withdraw() {
		return nil, errors.New("a backup from a pipe can't be sent twice")
	}
	s.latest = &offer{r: s.Reader}
	return io.NopCloser(s.latest), nil
}

// renameToID replaces the cluster and the group's name in a backup by the cluster and the ID of the group that receives it.
func renameToID(body io.ReadCloser, cluster string, id raft.GroupID) io.ReadCloser {
	return &lazyBody{body, sync.OnceValues(func() (io.Reader, error) {
		return store.RenameExport(body, cluster, id)
	})}
}

// lazyBody delays open until the first Read. A piped backup can be read only once, and an unread one can still be sent
// to another member.
type lazyBody struct {
	io.Closer
	open func() (io.Reader, error)
}

// Read implements io.Reader.
func (l *lazyBody) Read(p []byte) (int, error) {
	r, err := l.open()
	if err != nil {
		return 0, err
	}
	return r.Read(p)
}

// offer is a reader that can be withdrawn until its first read. It is needed because package http may still read a
// request's body after the server has refused the request.
type offer struct {
	r io.Reader
	// state is 0 until the reader is first read or is withdrawn. It changes only once.
	state atomic.Int32
}

const (
	taken = 1 + iota
	withdrawn
)

func (o *offer) settle(state int32) bool {
	return o.state.CompareAndSwap(0, state) || o.state.Load() == state
}

// Read implements io.Reader.
func (o *offer) Read(p []byte) (int, error) {
	if !o.settle(taken) {
		return 0, os.ErrClosed
	}
	return o.r.Read(p)
}
