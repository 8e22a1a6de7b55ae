package sofajraft

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/bridge"
	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// uriPrefix is the scheme of the URI from which a follower downloads a snapshot: remote://host:port/id.
const uriPrefix = "remote://"

// fetch downloads a Java leader's snapshot into the local staging store. The connection is closed afterwards instead of
// being cached, because its address comes from the request, and any client could send arbitrary addresses.
func (g *group) fetch(ctx context.Context, f bridge.Fetch) {
	meta := f.Meta
	addr, id, ok := strings.Cut(strings.TrimPrefix(f.URI, uriPrefix), "/")
	reader, err := strconv.ParseInt(id, 10, 64)
	if err == nil && (!ok || !strings.HasPrefix(f.URI, uriPrefix)) {
		err = fmt.Errorf("%w: the snapshot is at %.200q, need remote://host:port/number", raft.ErrCorrupt,
			f.URI)
	}
	if err == nil {
		from := &link{addr: addr}
		defer from.reset(nil)
		meta, err = g.depot.fetch(meta, func(name string, offset, count int64) ([]byte, bool, error) {
			return from.readFile(ctx, reader, name, offset, count)
		})
	}
	g.run(func(b *bridge.Bridge, now time.Duration) { b.Fetched(now, f.ID, meta, err) })
}

// readAttempts is how often the read of one part of a file may fail, as in sofa-jraft.
const readAttempts = 3

// readFile reads part of a file in a Java member's snapshot. A refusal by that member's snapshotThrottle does not count
// as a failure, because other followers may use up the bandwidth for long. The wait still ends when the Java member
// gives up its InstallSnapshot call, because it then closes the reader.
func (l *link) readFile(
	ctx context.Context, reader int64, name string, offset, count int64,
) (b []byte, eof bool, err error) {
	partly := true
	for failures := 0; failures < readAttempts; {
		var r wire.Message
		attempt, cancel := context.WithTimeout(ctx, 10*time.Second)
		r, err = l.ask(attempt, wire.GetFile, &wire.GetFileRequest{
			Reader: reader, Name: name, Offset: offset, Count: count, ReadPartly: &partly,
		})
		cancel()
		if err == nil {
			f := r.(*wire.GetFileResponse)
			return f.Data, f.EOF, nil
		}
		if remote, ok := errors.AsType[*remoteError](err); !ok || remote.e.Code != wire.Again {
			failures++
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return nil, false, errors.Join(err, ctx.Err())
		}
	}
	return nil, false, err
}

// offer sends InstallSnapshot to a Java follower, and lets the follower download the snapshot. It returns the
// follower's response, or nil if the RPC fails.
//
// If the local snapshot can't be read, offer fabricates a failure response, which makes the local member take a new
// snapshot.
func (g *group) offer(c *bridge.Call) wire.Message {
	ctx, cancel := context.WithTimeout(g.life, c.Timeout)
	defer cancel()
	last := c.Snapshot.Last
	err := g.depot.copyFromMember(ctx, &g.t.Registry, *c.Snapshot)
	var reader int64
	if err == nil {
		reader, err = g.depot.offer(last)
	}
	if err != nil {
		g.t.o.Logger.Warn("sofajraft: this member's snapshot can't be offered to a follower, will take "+
			"another one", "group", string(g.member.Group), "last", last.String(), "error", err)
		return &wire.Response{}
	}
	defer g.depot.withdraw(reader)
	request := c.Request.(*wire.InstallSnapshotRequest)
	request.URI = uriPrefix + g.t.addr + "/" + strconv.FormatInt(reader, 10)
	r, err := g.t.links.ask(ctx, c.Addr, c.Method, request)
	if err != nil {
		g.t.o.Logger.Warn("sofajraft: a follower has not installed the snapshot, will retry", "group",
			string(g.member.Group), "last", last.String(), "error", err)
		return nil
	}
	return r
}

// getFile serves a part of a file to a Java follower.
func (t *Transport) getFile(m *wire.Method, r *wire.GetFileRequest) wire.Message {
	t.mu.Lock()
	groups := make([]*group, 0, len(t.groups))
	for _, g := range t.groups {
		groups = append(groups, g)
	}
	t.mu.Unlock()
	for _, g := range groups {
		o := g.depot.offerOf(r.Reader)
		if o == nil {
			continue
		}
		b, eof, err := o.read(r.Name, r.Offset, r.Count)
		if err != nil {
			return m.Refuse(wire.IO, err.Error())
		}
		g.run(func(b2 *bridge.Bridge, _ time.Duration) { b2.FetchedBy(o.last, len(b)) })
		size := int64(len(b))
		if eof {
			size = -1
		}
		return &wire.GetFileResponse{EOF: eof, Data: b, Read: &size}
	}
	return m.Refuse(wire.NotFound, fmt.Sprintf("there is no snapshot reader %d", r.Reader))
}

// Call implements [transport.Transport]. Snapshot requests are served locally, because the transport has already
// fetched the leader's snapshot.
func (t *Transport) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	g := t.group(r.Group)
	if g == nil {
		return nil, fmt.Errorf("sofajraft: group %s: %w", r.Group, raft.ErrStopped)
	}
	if r.Kind == transport.SnapshotRequest {
		store, err := g.depot.use()
		if err != nil {
			return nil, fmt.Errorf("%w: %v", transport.ErrServe, err)
		}
		b, err := store.Serve(g.depot.now(), r.Body, r.ReplyBuffer)
		if err != nil {
			return nil, fmt.Errorf("%w: %v", transport.ErrServe, err)
		}
		return b, nil
	}
	return g.askLeader(ctx, addr, r.Body)
}
