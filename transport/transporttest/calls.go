package transporttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// serverFunc is a handler that serves requests and ignores messages.
type serverFunc func(ctx context.Context, r *transport.Request) ([]byte, error)

func (serverFunc) Receive([]raft.Message) {}

func (f serverFunc) Serve(ctx context.Context, r *transport.Request) ([]byte, func(), error) {
	reply, err := f(ctx, r)
	return reply, nil, err
}

// request returns a test request from member "A" to member "B" of group "s".
func request(body []byte) *transport.Request {
	return &transport.Request{Cluster: "c", Group: "s", From: "A", To: "B", Body: body}
}

// servers opens two transports, and registers the given handler on the second as member "B" of group "s".
func servers(t *testing.T, open func(*testing.T) transport.Transport, server transport.Handler) (a,
	b transport.Transport) {
	a, b, _ = pair(t, open)
	must(t, b.Register(member("s", "B"), server))
	return a, b
}

func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

func replies(t *testing.T, open func(*testing.T) transport.Transport) {
	a, b, _ := pair(t, open)
	repeats := min(1<<18, b.MaxMessageBytes()/len("A1abc"))
	must(t, b.Register(member("s", "B"), serverFunc(func(_ context.Context, r *transport.Request) ([]byte, error) {
		return bytes.Repeat(fmt.Appendf(nil, "%s%d%s", r.From, r.Kind, r.Body), repeats), nil
	})))
	want := bytes.Repeat([]byte("A1abc"), repeats)
	for _, buffer := range []int{0, 10, len(want), 2 * len(want)} {
		r := request([]byte("abc"))
		r.Kind, r.ReplyBuffer = transport.AdminRequest, make([]byte, buffer)
		got, err := a.Call(limited(t), b.Addr(), r)
		must(t, err)
		if !bytes.Equal(got, want) {
			t.Fatalf("the reply has %d bytes and differs from the one sent, of %d", len(got), len(want))
		}
		if buffer >= len(want) && &got[0] != &r.ReplyBuffer[0] {
			t.Fatal("the transport did not use the ReplyBuffer, which was large enough")
		}
	}
	const body = 400
	tooLarge := (len("A0") + body) * repeats
	if tooLarge <= b.MaxMessageBytes() {
		return // A reply beyond such a limit would need too much memory.
	}
	_, err := a.Call(limited(t), b.Addr(), request(make([]byte, body)))
	if !errors.Is(err, raft.ErrTooLarge) {
		t.Fatalf("a reply of %d MiB: want ErrTooLarge, got %v", tooLarge>>20, err)
	}
}

func emptyReply(t *testing.T, open func(*testing.T) transport.Transport) {
	a, b := servers(t, open, serverFunc(func(context.Context, *transport.Request) ([]byte, error) {
		return nil, nil
	}))
	got, err := a.Call(limited(t), b.Addr(), request(nil))
	must(t, err)
	if len(got) != 0 {
		t.Fatalf("an empty reply arrived as %q", got)
	}
	_, err = a.Call(limited(t), b.Addr(), request(make([]byte, transport.MaxRequestBytes)))
	must(t, err)
}

func refusedCalls(t *testing.T, open func(*testing.T) transport.Transport) {
	a, b := servers(t, open, serverFunc(func(context.Context, *transport.Request) ([]byte, error) {
		return nil, errors.New("the disk is on fire")
	}))
	for _, f := range []struct {
		want   error
		text   string
		addr   string
		bytes  int
		change func(*transport.Request)
	}{
		{raft.ErrWrongCluster, "another", b.Addr(), 0,
			func(r *transport.Request) { r.Cluster = "another" }},
		{transport.ErrNoMember, "nothing", b.Addr(), 0,
			func(r *transport.Request) { r.Group = "nothing" }},
		{transport.ErrNoMember, "C", b.Addr(), 0, func(r *transport.Request) { r.To = "C" }},
		{transport.ErrNoServer, "B", b.Addr(), 0, func(r *transport.Request) { r.Group = "g" }},
		{transport.ErrServe, "the disk is on fire", b.Addr(), 0, func(*transport.Request) {}},
		{transport.ErrUnreachable, "127.0.0.1:1", "127.0.0.1:1", 0, func(*transport.Request) {}},
		{raft.ErrTooLarge, "65537", b.Addr(), transport.MaxRequestBytes + 1, func(*transport.Request) {}},
	} {
		r := request(make([]byte, f.bytes))
		f.change(r)
		start := time.Now()
		_, err := a.Call(limited(t), f.addr, r)
		if !errors.Is(err, f.want) || !strings.Contains(err.Error(), f.text) {
			t.Fatalf("want %q with %q in its text, got %v", f.want, f.text, err)
		}
		if took := time.Since(start); took > patience/2 {
			t.Fatalf("the error %v took %v", err, took)
		}
	}
}

// gate is a test server that blocks requests. It sends each request's context on g.entered, and then waits until
// g.opened is closed.
type gate struct {
	entered chan context.Context
	opened  chan struct{}
}

func newGate() *gate {
	return &gate{make(chan context.Context, 2*transport.MaxConcurrentRequests), make(chan struct{})}
}

func (g *gate) serve(ctx context.Context, _ *transport.Request) ([]byte, error) {
	g.entered <- ctx
	select {
	case <-g.opened:
	case <-ctx.Done():
	}
	return nil, ctx.Err()
}

// await waits for the next request to reach the server, and returns its context. It fails the test if a client's call
// returns first.
func (g *gate) await(t *testing.T, returned <-chan error) (ctx context.Context) {
	t.Helper()
	select {
	case ctx = <-g.entered:
	case err := <-returned:
		t.Fatalf("a call has returned before it was served: %v", err)
	}
	return ctx
}

func concurrentCalls(t *testing.T, open func(*testing.T) transport.Transport) {
	g := newGate()
	a, b := servers(t, open, serverFunc(g.serve))
	errs := make(chan error, transport.MaxConcurrentRequests)
	for range transport.MaxConcurrentRequests {
		go func() {
			_, err := a.Call(limited(t), b.Addr(), request(nil))
			errs <- err
		}()
	}
	for range transport.MaxConcurrentRequests {
		g.await(t, errs)
	}
	_, err := a.Call(limited(t), b.Addr(), request(nil))
	if !errors.Is(err, raft.ErrBusy) {
		t.Fatalf("one call more than is allowed: want ErrBusy, got %v", err)
	}
	close(g.opened)
	for range transport.MaxConcurrentRequests {
		must(t, <-errs)
	}
	_, err = a.Call(limited(t), b.Addr(), request(nil))
	must(t, err)
}

// endedCalls checks that when one side ends a call, the other side notices.
func endedCalls(t *testing.T, open func(*testing.T) transport.Transport) {
	for name, end := range map[string]struct {
		by   func(cancel func(), a, b transport.Transport)
		want error
	}{
		"context": {func(cancel func(), _, _ transport.Transport) { cancel() }, context.Canceled},
		"unregister": {func(_ func(), _, b transport.Transport) { b.Unregister("s") },
			transport.ErrServe},
		"close": {func(_ func(), a, _ transport.Transport) { must(t, a.Close()) },
			raft.ErrStopped},
		"close of the peer": {func(_ func(), _, b transport.Transport) { must(t, b.Close()) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGate()
			a, b := servers(t, open, serverFunc(g.serve))
			ctx, cancel := context.WithCancel(limited(t))
			defer cancel()
			failed := make(chan error, 1)
			go func() {
				_, err := a.Call(ctx, b.Addr(), request(nil))
				failed <- err
			}()
			serving := g.await(t, failed)
			end.by(cancel, a, b)
			<-serving.Done()
			err := <-failed
			if err == nil || (end.want != nil && !errors.Is(err, end.want)) {
				t.Fatalf("want %v, got %v", end.want, err)
			}
		})
	}
}

func releasedReplies(t *testing.T, open func(*testing.T) transport.Transport) {
	s := &releasing{reply: make([]byte, 1<<20)}
	a, b := servers(t, open, s)
	for range 3 {
		_, err := a.Call(limited(t), b.Addr(), request(nil))
		must(t, err)
	}
	until(t, "each reply is released", func() bool { return s.released.Load() == 3 })
}

// releasing is a server that counts how many replies the transport released.
type releasing struct {
	reply    []byte
	released atomic.Int32
}

func (*releasing) Receive([]raft.Message) {}

func (s *releasing) Serve(context.Context, *transport.Request) ([]byte, func(), error) {
	return s.reply, func() { s.released.Add(1) }, nil
}
