package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	patience = time.Second
	oneWay   = 5 * time.Millisecond
)

var errOwn = errors.New("an error of the application")

// process has the services "echo", and "wait", which returns when its context ends.
type process struct {
	*Endpoint
	peer    raft.Peer
	waiting atomic.Int32
}

func start(t testing.TB, tr transport.Transport, id raft.PeerID, patience time.Duration) *process {
	return startWith(t, tr, id, patience, nil)
}

func startWith(t testing.TB, tr transport.Transport, id raft.PeerID, patience time.Duration, r Roster) *process {
	e, err := New(Options{Transport: tr, Cluster: "c", ID: id, Patience: patience, Roster: r, Logger: slog.New(slog.DiscardHandler),
		Errors: map[string]error{"own": errOwn}})
	require.NoError(t, err)
	p := &process{Endpoint: e, peer: raft.Peer{ID: id, Addr: tr.Addr()}}
	t.Cleanup(p.kill)
	p.Handle("echo", Service{Serve: echo})
	p.Handle("wait", Service{Serve: p.wait})
	return p
}

func echo(_ context.Context, _ raft.PeerID, body []byte) ([]byte, error) { return body, nil }

func (p *process) wait(ctx context.Context, _ raft.PeerID, _ []byte) ([]byte, error) {
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	<-ctx.Done()
	return nil, ctx.Err()
}

func (p *process) kill() {
	_ = p.opts.Transport.Close()
	p.Close()
}

// beginCall makes a call in the background.
func (p *process) beginCall(ctx context.Context, to *process, service string) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := p.Call(ctx, to.peer, service, nil)
		result <- err
	}()
	return result
}

// inPair runs a test in virtual time, with two processes that have talked to each other.
func inPair(t *testing.T, test func(t *testing.T, net *transport.Network, a, b *process)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := transport.NewNetwork(1)
		setLinks(net, transport.Link{DelayMin: oneWay, DelayMax: oneWay})
		a := start(t, net.Transport("a:1"), "A", patience)
		b := start(t, net.Transport("b:1"), "B", patience)
		require.NoError(t, <-a.beginCall(t.Context(), b, "echo"))
		time.Sleep(2 * oneWay)
		test(t, net, a, b)
	})
}

func setLinks(net *transport.Network, l transport.Link) {
	net.SetLink("a:1", "b:1", l)
	net.SetLink("b:1", "a:1", l)
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(b)
	return b
}

// requireIdle checks that nothing is left of any request.
func requireIdle(t *testing.T, all ...*process) {
	time.Sleep(10 * patience)
	for _, p := range all {
		p.mu.Lock()
		assert.Empty(t, p.calls)
		assert.Empty(t, p.requests)
		for _, s := range p.services {
			assert.Zero(t, s.requests, s.name)
			assert.Zero(t, s.bytes, s.name)
		}
		p.mu.Unlock()
	}
}

func TestCallTakesOneRoundTrip(t *testing.T) {
	inPair(t, func(t *testing.T, _ *transport.Network, a, b *process) {
		b.Handle("who", Service{Serve: func(_ context.Context, from raft.PeerID, _ []byte) ([]byte,
			error) {
			return []byte(from), nil
		}})
		began := time.Now()
		reply, err := a.Call(t.Context(), b.peer, "who", nil)
		require.NoError(t, err)
		require.Equal(t, "A", string(reply))
		require.Equal(t, 2*oneWay, time.Since(began))

		reply, err = b.Call(t.Context(), b.peer, "who", nil)
		require.NoError(t, err)
		require.Equal(t, "B", string(reply))
		requireIdle(t, a, b)
	})
}

func TestLargeBodiesDoNotBlockOtherCalls(t *testing.T) {
	inPair(t, func(t *testing.T, _ *transport.Network, a, b *process) {
		var large sync.WaitGroup
		for n := range 3 {
			large.Go(func() {
				body := randomBytes(2<<20 + n)
				reply, err := a.Call(t.Context(), b.peer, "echo", body)
				assert.NoError(t, err)
				assert.True(t, bytes.Equal(body, reply))
			})
		}
		synctest.Wait()
		began := time.Now()
		require.NoError(t, <-a.beginCall(t.Context(), b, "echo"))
		require.LessOrEqual(t, time.Since(began), 4*oneWay)
		large.Wait()
		requireIdle(t, a, b)
	})
}

func TestTooLarge(t *testing.T) {
	inPair(t, func(t *testing.T, _ *transport.Network, a, b *process) {
		huge := make([]byte, MaxBytes+1)
		_, err := a.Call(t.Context(), b.peer, "echo", huge)
		require.ErrorIs(t, err, raft.ErrTooLarge)
		require.ErrorIs(t, err, ErrNotServed)

		for size, want := range map[int]error{MaxBytes + 1: raft.ErrTooLarge, 2 << 20: raft.ErrBusy} {
			b.Handle("big", Service{MaxBytes: 1 << 20,
				Serve: func(context.Context, raft.PeerID, []byte) ([]byte, error) {
					return huge[:size], nil
				}})
			err = <-a.beginCall(t.Context(), b, "big")
			require.ErrorIs(t, err, want)
			require.ErrorIs(t, err, ErrReplyDropped)
			require.NotErrorIs(t, err, ErrNotServed)
		}
		_, err = a.Call(t.Context(), b.peer, "big", huge[:2<<20])
		require.ErrorIs(t, err, raft.ErrBusy)
		require.ErrorIs(t, err, ErrNotServed)
		requireIdle(t, a, b)
	})
}

func TestFullServiceDelaysNoOther(t *testing.T) {
	inPair(t, func(t *testing.T, _ *transport.Network, a, b *process) {
		b.Handle("wait", Service{Serve: b.wait, MaxRequests: 200})
		ctx, cancel := context.WithCancel(t.Context())
		for range 200 {
			a.beginCall(ctx, b, "wait")
		}
		time.Sleep(time.Minute) // longer than a call of the transport may take
		require.EqualValues(t, 200, b.waiting.Load())

		err := <-a.beginCall(ctx, b, "wait")
		require.ErrorIs(t, err, raft.ErrBusy)
		require.ErrorIs(t, err, ErrNotServed)
		require.NoError(t, <-a.beginCall(ctx, b, "echo"))

		cancel()
		time.Sleep(4 * oneWay)
		require.Zero(t, b.waiting.Load())
		requireIdle(t, a, b)
	})
}

func TestErrorsKeepTheirIdentity(t *testing.T) {
	inPair(t, func(t *testing.T, _ *transport.Network, a, b *process) {
		leader := raft.Peer{ID: "L", Addr: "l:1"}
		var errs []error
		for _, sentinel := range a.errors.sentinels {
			for _, o := range []raft.Outcome{raft.Unknown, raft.NotAppended, raft.Committed} {
				e := &raft.Error{Op: "apply", Group: "g", Outcome: o, Leader: leader, Err: sentinel}
				errs = append(errs, e, fmt.Errorf("wrapped: %w", e), fmt.Errorf("plain: %w", sentinel))
			}
		}
		b.Handle("fail", Service{Serve: func(context.Context, raft.PeerID, []byte) ([]byte, error) {
			return nil, errs[0]
		}})
		for ; len(errs) > 0; errs = errs[1:] {
			got, want := <-a.beginCall(t.Context(), b, "fail"), errs[0]
			require.EqualError(t, got, want.Error())
			require.Equal(t, raft.OutcomeOf(want), raft.OutcomeOf(got))
			gotLeader, _ := raft.LeaderOf(got)
			wantLeader, _ := raft.LeaderOf(want)
			require.Equal(t, wantLeader, gotLeader)
			for _, sentinel := range a.errors.sentinels {
				require.Equal(t, errors.Is(want, sentinel), errors.Is(got, sentinel))
			}
		}
		err := <-a.beginCall(t.Context(), b, "fail")
		require.ErrorContains(t, err, `service "fail" panicked`)
		require.NotContains(t, err.Error(), "index out of range")
	})
}

func TestAPanicOfRelease16LosesItsText(t *testing.T) {
	codec := newErrorCodec(nil)
	for _, text := range []string{
		`"pay" would panic, so it was refused, and member n1 logs the stack: "secret"`,
		`"sum" panicked on process n1, which logs the stack: secret`,
		`service "group" panicked: secret`,
		"panic in the state machine at index 7: secret",
	} {
		plain := fmt.Errorf("%w: %s", raft.ErrFailed, text)
		call := &raft.Error{Op: "apply", Outcome: raft.NotAppended, Err: plain}
		for _, sent := range []error{plain, call, fmt.Errorf("wrapped: %w", call)} {
			got := codec.decode(codec.encode(sent))
			require.ErrorContains(t, got, "has panicked")
			require.NotContains(t, got.Error(), "secret")
			require.ErrorIs(t, got, raft.ErrFailed)
			require.Equal(t, raft.OutcomeOf(sent), raft.OutcomeOf(got))
		}
	}
}

func TestRefusals(t *testing.T) {
	inPair(t, func(t *testing.T, net *transport.Network, a, b *process) {
		b.Handle("wait", Service{Serve: b.wait,
			Allow: func(raft.PeerID) error { return raft.ErrNotAllowed }})
		earlier := &process{peer: raft.Peer{ID: "E", Addr: "e:1"}}
		tr := net.Transport("e:1")
		defer tr.Close()
		for _, c := range []struct {
			to      *process
			service string
			is      error
			says    string
		}{
			{b, "wait", raft.ErrNotAllowed, "process B"},
			{b, "new", errors.ErrUnsupported, "may be starting"},
			{earlier, "echo", transport.ErrNoMember, "not part of a cluster"},
			{&process{peer: raft.Peer{ID: "N", Addr: "n:1"}}, "echo", transport.ErrUnreachable, "n:1"},
		} {
			err := <-a.beginCall(t.Context(), c.to, c.service)
			require.ErrorIs(t, err, ErrNotServed)
			require.ErrorIs(t, err, c.is)
			require.ErrorContains(t, err, c.says)
		}
		a.Close()
		require.ErrorIs(t, <-a.beginCall(t.Context(), b, "echo"), raft.ErrStopped)
		requireIdle(t, a, b)
	})
}

func TestFrozenPeer(t *testing.T) {
	inPair(t, func(t *testing.T, net *transport.Network, a, b *process) {
		result := a.beginCall(t.Context(), b, "wait")
		time.Sleep(3 * patience)
		require.False(t, a.Silent(b.peer))

		setLinks(net, transport.Link{Drop: 1})
		began := time.Now()
		require.ErrorIs(t, <-result, ErrInterrupted)
		require.LessOrEqual(t, time.Since(began), patience*3/2)
		require.True(t, a.Silent(b.peer))
		require.ErrorIs(t, <-a.beginCall(t.Context(), b, "echo"), ErrNotServed)
		requireIdle(t, a, b) // B has given up on A, too

		setLinks(net, transport.Link{})
		require.True(t, a.Silent(b.peer))
		synctest.Wait()
		require.False(t, a.Silent(b.peer))
	})
}

func TestSuspicionLastsUntilThePeerAnswers(t *testing.T) {
	inPair(t, func(t *testing.T, _ *transport.Network, a, b *process) {
		require.NoError(t, a.Trouble(b.peer, errOwn)) // it has just answered
		time.Sleep(patience * 3 / 4)
		require.ErrorIs(t, a.Trouble(b.peer, errOwn), errOwn)
		time.Sleep(3 * oneWay)
		require.NoError(t, a.Trouble(b.peer, errOwn))
	})
}

func TestRestartedPeer(t *testing.T) {
	inPair(t, func(t *testing.T, net *transport.Network, a, b *process) {
		result := a.beginCall(t.Context(), b, "wait")
		time.Sleep(4 * oneWay)
		b.kill()
		b = start(t, net.Transport("b:1"), "B", patience)
		err := <-result
		require.ErrorIs(t, err, ErrNoAnswer)
		require.ErrorContains(t, err, "restarted")
		require.Zero(t, b.waiting.Load())
	})
}

func TestCloseSendsTheLastReplies(t *testing.T) {
	inPair(t, func(t *testing.T, _ *transport.Network, a, b *process) {
		result := a.beginCall(t.Context(), b, "echo")
		time.Sleep(oneWay + oneWay/2)
		b.Close()
		require.NoError(t, <-result)
		require.ErrorIs(t, <-a.beginCall(t.Context(), b, "echo"), ErrNotServed)
	})
}

func TestRequestForAPeerThatHasGoneIsNotServed(t *testing.T) {
	for name, leave := range map[string]func(*process){
		"stopped": func(b *process) { b.Close(); b.kill() },
		"crashed": func(b *process) { b.kill(); time.Sleep(patience * 3 / 2) },
	} {
		t.Run(name, func(t *testing.T) {
			inPair(t, func(t *testing.T, _ *transport.Network, a, b *process) {
				leave(b)
				require.ErrorIs(t, <-a.beginCall(t.Context(), b, "echo"), ErrNotServed)
			})
		})
	}
}

// crowded is a transport whose peers are too busy for every other call.
type crowded struct {
	transport.Transport
	calls atomic.Int32
}

func (c *crowded) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	if c.calls.Add(1)%2 == 1 {
		return nil, raft.ErrBusy
	}
	return c.Transport.Call(ctx, addr, r)
}

func TestBusyTransportAndIdleLinks(t *testing.T) {
	inPair(t, func(t *testing.T, net *transport.Network, _, b *process) {
		tr := &crowded{Transport: net.Transport("c:1")}
		require.NoError(t, <-start(t, tr, "C", patience).beginCall(t.Context(), b, "echo"))

		time.Sleep(2 * time.Minute)
		calls := tr.calls.Load()
		time.Sleep(time.Minute)
		require.Equal(t, calls, tr.calls.Load())
	})
}

func TestServedAtMostOnce(t *testing.T) {
	slow.Test(t)
	inPair(t, func(t *testing.T, net *transport.Network, a, b *process) {
		var served [2000]atomic.Int32
		b.Handle("count", Service{Serve: func(_ context.Context, _ raft.PeerID, body []byte) ([]byte,
			error) {
			served[(&Fields{Rest: body}).Uint64()].Add(1)
			return body, nil
		}})
		setLinks(net, transport.Link{DelayMax: oneWay, Drop: 0.02, Duplicate: 0.1})
		var errs [len(served)]error
		var callers sync.WaitGroup
		for c := range 10 {
			callers.Go(func() {
				for i := c; i < len(errs); i += 10 {
					body := make([]byte, 8+i%7/6*70_000)
					body[0], body[1] = byte(i), byte(i>>8)
					var reply []byte
					reply, errs[i] = a.Call(t.Context(), b.peer, "count", body)
					assert.True(t, errs[i] != nil || bytes.Equal(body, reply))
				}
			})
		}
		callers.Wait()
		requireIdle(t, a, b)
		unanswered := 0
		for i, err := range errs {
			switch n := served[i].Load(); {
			case err == nil:
				require.EqualValues(t, 1, n)
			case errors.Is(err, ErrNotServed):
				require.Zero(t, n)
			default:
				require.ErrorIs(t, err, ErrNoAnswer)
				require.LessOrEqual(t, n, int32(1))
				unanswered++
			}
		}
		require.Positive(t, unanswered)
		require.Less(t, unanswered, len(errs)/2)
	})
}

func TestHTTP(t *testing.T) {
	inPair(t, func(t *testing.T, _ *transport.Network, a, b *process) {
		b.Handle("http", Service{Serve: ServeHTTP(http.HandlerFunc(
			func(w http.ResponseWriter, r *http.Request) {
				from, _ := Sender(r.Context())
				body, _ := io.ReadAll(r.Body)
				w.Header().Set("From", string(from))
				w.WriteHeader(http.StatusConflict)
				fmt.Fprintf(w, "%s %s %s", r.Method, r.URL, body)
			}))})
		client := http.Client{Transport: a.RoundTripper("http", func(host string) (raft.Peer, bool) {
			return b.peer, host == "b"
		})}
		resp, err := client.Post("http://b/x?y=1", "text/plain", strings.NewReader("z"))
		require.NoError(t, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, "POST /x?y=1 z", string(body))
		require.Equal(t, http.StatusConflict, resp.StatusCode)
		require.Equal(t, "A", resp.Header.Get("From"))

		_, err = client.Get("http://nobody/")
		require.ErrorIs(t, err, ErrNotServed)
	})
}

func TestServiceGetsTheDeadlineOfItsCaller(t *testing.T) {
	inPair(t, func(t *testing.T, _ *transport.Network, a, b *process) {
		deadlines := make(chan time.Time, 1)
		b.Handle("deadline", Service{Serve: func(ctx context.Context, _ raft.PeerID, _ []byte) ([]byte, error) {
			deadline, _ := ctx.Deadline()
			deadlines <- deadline
			return nil, nil
		}})
		deadline := time.Now().Add(time.Minute)
		ctx, cancel := context.WithDeadline(t.Context(), deadline)
		defer cancel()

		for _, size := range []int{0, 3 * transport.MaxRequestBytes} {
			_, err := a.Call(ctx, b.peer, "deadline", make([]byte, size))
			require.NoError(t, err)
			require.Equal(t, oneWay, (<-deadlines).Sub(deadline))
		}
		require.NoError(t, <-a.beginCall(t.Context(), b, "deadline"))
		require.Zero(t, <-deadlines)
		requireIdle(t, a, b)
	})
}
