package grpcservice_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/client/grpcclient"
	"github.com/jraft-go/jraft/internal/net/grpcwire"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service/grpcservice"
	"github.com/jraft-go/jraft/transport"
)

// These tests need both sides, so those of package grpcclient are here too.

func (w *world) dialAll(config *tls.Config) *grpc.ClientConn {
	conn, err := grpcclient.New([]string{addrOf("n1"), addrOf("n2"), addrOf("n3")}, w.dialOptions(config)...)
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// follower returns a member that does not lead.
func (w *world) follower() raft.PeerID {
	if w.group.Leader() == "n1" {
		return "n2"
	}
	return "n1"
}

// settle lets the members publish their labels, and the clients learn them.
func settle() { time.Sleep(5 * time.Second) }

func inWorld(t *testing.T, name string, f func(t *testing.T, w *world)) {
	bubble.Run(t, name, func(t *testing.T) {
		w := newWorld(t)
		w.handlers["Who"] = func(_ context.Context, n *node.Node, _ *wrapperspb.StringValue) (string, error) {
			return string(n.Status().ID), nil
		}
		f(t, w)
	})
}

func who(t *testing.T, conn *grpc.ClientConn) raft.PeerID {
	id, err := call(t.Context(), conn, "Who", "")
	require.NoError(t, err)
	return raft.PeerID(id)
}

// loseFirstAnswer cuts the connections after the first call of the service, and then runs after.
func (w *world) loseFirstAnswer(after func(*process)) {
	var once sync.Once
	w.intercept = func(_ context.Context, p *process, method string, next func() error) error {
		err := next()
		if method != grpcwire.DescribeMethod {
			once.Do(func() {
				p.cut()
				after(p)
			})
		}
		return err
	}
}

// startStranger starts a node that has the names of the member n1, but is the only peer on its own network.
func (w *world) startStranger(o node.Options) (_ *node.Node, stop func()) {
	s, link := w.group.Node("n1").Status(), transport.NewNetwork(1).Transport("n1:7000")
	o.ID, o.Cluster, o.Group, o.Peers = s.ID, s.Cluster, s.Group, []raft.Peer{{ID: s.ID, Addr: "n1:7000"}}
	o.Dir, o.Transport, o.StateMachine = w.t.TempDir(), link, &tally{counts: map[string]int{}}
	n, err := node.Start(o)
	require.NoError(w.t, err)
	return n, func() { require.NoError(w.t, errors.Join(n.Stop(context.Background()), link.Close())) }
}

// logBuffer collects a member's log.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// token is a credential that changes with each call.
type token struct{ uses atomic.Int64 }

func (k *token) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": fmt.Sprint("Bearer ", k.uses.Add(1))}, nil
}

func (*token) RequireTransportSecurity() bool { return true }

func TestMembers(t *testing.T) {
	inWorld(t, "a client finds the leader, and leaves it when it freezes", func(t *testing.T, w *world) {
		w.serveAll()
		conn := w.dial(w.follower(), w.tlsOf("app"))
		settle()
		leader := w.group.Leader()
		require.Equal(t, leader, who(t, conn))

		w.process(addrOf(leader)).freeze(time.Minute)
		begun := time.Now()
		require.NotEqual(t, leader, who(t, conn))
		require.LessOrEqual(t, time.Since(begun), 3100*time.Millisecond)
	})
	inWorld(t, "an idle client outlasts the member that it was given", func(t *testing.T, w *world) {
		w.serveAll()
		given := w.follower()
		conn := w.dial(given, w.tlsOf("app"))
		settle()
		w.process(addrOf(given)).stop()
		require.NotEqual(t, given, who(t, conn))
	})
	inWorld(t, "another group of the same name gets no call and no retry", func(t *testing.T, w *world) {
		w.loseFirstAnswer(func(*process) {})
		w.serveAll()
		conn := w.dialAll(w.tlsOf("app"))
		settle()
		for _, id := range ids {
			w.process(addrOf(id)).stop()
		}
		other, stop := w.startStranger(node.Options{Bootstrap: node.BootstrapIfEmpty})
		defer stop()
		w.serveNode("n1", other, true, w.tlsOf("n1"))
		_, err := call(t.Context(), conn, "One", "a")
		require.ErrorIs(t, err, client.ErrNotApplied)
		require.ErrorContains(t, err, "if the group was created again, make a new connection")

		w.serve("n2", true, w.tlsOf("n2"))
		_, err = call(t.Context(), conn, "One", "b")
		require.NoError(t, err)
		_, err = call(t.Context(), w.dial("n1", w.tlsOf("app")), "One", "c")
		require.NoError(t, err)
		require.Equal(t, map[string]int{"b": 1, "last": 1}, w.counts())
		require.Equal(t, map[string]int{"c": 1}, other.StateMachine().(*tally).all())
	})
	inWorld(t, "a member without a group gets no call, and its malformed label is logged", func(t *testing.T, w *world) {
		var log logBuffer
		empty, stop := w.startStranger(node.Options{Bootstrap: node.BootstrapNever,
			Labels: map[string]string{grpcservice.AddrLabel: ":9000"}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		defer stop()
		w.serveNode("n1", empty, true, w.tlsOf("n1"))
		conn := w.dialAll(w.tlsOf("app"))
		_, err := call(t.Context(), conn, "Who", "")
		require.ErrorIs(t, err, client.ErrNotApplied)
		require.ErrorContains(t, err, "has not joined a group")
		require.Contains(t, log.String(), "label=grpc-addr value=:9000")

		w.serve("n2", true, w.tlsOf("n2"))
		require.EqualValues(t, "n2", who(t, conn))
	})
	inWorld(t, "a removed member's error does not contradict itself", func(t *testing.T, w *world) {
		removed := w.follower()
		_, err := w.group.Node(w.group.Leader()).ChangePeers(t.Context(), node.Remove(removed))
		require.NoError(t, err)
		w.serveAll()
		settle()
		_, err = call(t.Context(), w.dial(removed, w.tlsOf("app")), "One", "a")
		require.ErrorIs(t, err, client.ErrNotApplied)
		require.ErrorContains(t, err, raft.ErrRemoved.Error())
		require.NotContains(t, err.Error(), "may have been applied")
	})
	t.Run("a bad address is named", func(t *testing.T) {
		_, err := grpcclient.New([]string{"n1:1", " n2:1"})
		require.ErrorContains(t, err, `" n2:1"`)
	})
	inWorld(t, "a client that does not verify servers learns nothing", func(t *testing.T, w *world) {
		w.serveAll()
		config := w.tlsOf("app")
		config.InsecureSkipVerify = true
		conn := w.dial(w.follower(), config)
		settle()
		require.Equal(t, w.follower(), who(t, conn))
	})
	inWorld(t, "a listed host without its certificate gets no credentials", func(t *testing.T, w *world) {
		leader := w.group.Leader()
		w.intercept = func(_ context.Context, p *process, _ string, next func() error) error {
			if p.id == leader {
				t.Error("the host has got a call")
			}
			return next()
		}
		w.serveAll()
		impostor := w.serve(leader, true, w.tlsOf(w.follower()))
		conn := w.dial(w.follower(), w.tlsOf("app"), grpc.WithPerRPCCredentials(new(token)))
		settle()
		require.NotEqual(t, leader, who(t, conn))
		impostor.mu.Lock()
		defer impostor.mu.Unlock()
		require.NotEmpty(t, impostor.conns, "the client has tried the host")
	})
	inWorld(t, "without a member, a call says why, and that it has changed nothing", func(t *testing.T, w *world) {
		conn := w.dial("n1", w.tlsOf("app"))
		_, err := call(t.Context(), conn, "One", "a")
		require.ErrorIs(t, err, client.ErrNotApplied)
		require.Equal(t, codes.Unavailable, status.Code(err))
		require.ErrorContains(t, err, "connection refused")

		_, err = call(metadata.AppendToOutgoingContext(t.Context(), "idempotency-key", "k"), conn, "One", "a")
		require.NotErrorIs(t, err, client.ErrNotApplied)

		time.AfterFunc(time.Second, func() { _ = conn.Close() })
		_, err = call(t.Context(), conn, "One", "a")
		require.Equal(t, codes.Canceled, status.Code(err))
	})
	inWorld(t, "a stream ends with its frozen member, and is not repeated", func(t *testing.T, w *world) {
		w.serveAll()
		conn := w.dial("n1", w.tlsOf("app"))
		settle()
		stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, "/test.Tally/Watch")
		require.NoError(t, err)
		var first wrapperspb.StringValue
		require.NoError(t, stream.RecvMsg(&first))
		require.EqualValues(t, w.group.Leader(), first.Value)
		w.process(addrOf(w.group.Leader())).freeze(time.Minute)
		require.Equal(t, codes.Unavailable, status.Code(stream.RecvMsg(&first)))
	})
}

func TestRetries(t *testing.T) {
	inWorld(t, "a token may change between attempts", func(t *testing.T, w *world) {
		w.loseFirstAnswer(func(*process) {})
		w.serveAll()
		_, err := call(t.Context(), w.dial("n1", w.tlsOf("app"), grpc.WithPerRPCCredentials(new(token))), "One", "a")
		require.NoError(t, err)
		require.Equal(t, 1, w.counts()["a"])
	})
	inWorld(t, "no retry goes to a server that was rolled back at the same address", func(t *testing.T, w *world) {
		config := w.tlsOf("n1")
		w.loseFirstAnswer(func(p *process) {
			_ = p.Close()
			go w.serve("n1", false, config)
		})
		w.serve("n1", true, config)
		_, err := call(t.Context(), w.dial("n1", w.tlsOf("app")), "One", "a")
		require.Equal(t, codes.Unknown, status.Code(err), err)
		require.ErrorContains(t, err, "may have been applied")
		require.Equal(t, 1, w.counts()["a"])
	})
	inWorld(t, "a refused probe is named as the reason for no retry", func(t *testing.T, w *world) {
		w.intercept = func(_ context.Context, _ *process, method string, next func() error) error {
			if method == grpcwire.DescribeMethod {
				return status.Error(codes.PermissionDenied, "unknown method")
			}
			_ = next()
			return status.Error(codes.Unavailable, "a proxy has failed")
		}
		w.serveAll()
		_, err := call(t.Context(), w.dial("n1", w.tlsOf("app")), "One", "a")
		require.Equal(t, codes.Unknown, status.Code(err))
		require.ErrorContains(t, err, "/jraft.Member/Describe has failed")
		require.Equal(t, 1, w.counts()["a"])
	})
	inWorld(t, "a command that varies without ByRequest fails loudly", func(t *testing.T, w *world) {
		w.handlers["Stamp"] = func(ctx context.Context, n *node.Node, r *wrapperspb.StringValue) (string, error) {
			return apply(ctx, n, command(r.Value, time.Now().String()))
		}
		w.loseFirstAnswer(func(*process) {})
		w.serveAll()
		_, err := call(t.Context(), w.dial("n1", w.tlsOf("app")), "Stamp", "a")
		require.Equal(t, codes.AlreadyExists, status.Code(err))
		require.ErrorContains(t, err, "grpcservice.ByRequest")
		require.NotContains(t, err.Error(), " service.")
		require.NotErrorIs(t, err, client.ErrNotApplied)
		require.Equal(t, 1, w.counts()["a"])
	})
	inWorld(t, "a slow handler on a healthy member runs once", func(t *testing.T, w *world) {
		var runs atomic.Int64
		w.handlers["Slow"] = func(ctx context.Context, n *node.Node, r *wrapperspb.StringValue) (string, error) {
			runs.Add(1)
			time.Sleep(time.Minute)
			return apply(ctx, n, command(r.Value))
		}
		w.serveAll()
		conn := w.dial("n1", w.tlsOf("app"))
		settle()
		_, err := call(t.Context(), conn, "Slow", "a")
		require.NoError(t, err)
		require.EqualValues(t, 1, runs.Load())
	})
	inWorld(t, "without a majority, a call ends after a minute, and says why", func(t *testing.T, w *world) {
		w.serveAll()
		conn := w.dial("n1", w.tlsOf("app"))
		settle()
		w.group.Partition(ids[:1], ids[1:2], ids[2:])
		defer w.group.Heal()
		for _, limit := range []time.Duration{time.Hour, 5 * time.Second} {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			begun := time.Now()
			_, err := call(ctx, conn, "One", "a")
			require.ErrorContains(t, err, "no leader")
			require.NotErrorIs(t, err, client.ErrNotApplied)
			require.Less(t, time.Since(begun), 65*time.Second)
		}
	})
	inWorld(t, "a long handler outlasts a short loss of the majority", func(t *testing.T, w *world) {
		w.handlers["Long"] = func(context.Context, *node.Node, *wrapperspb.StringValue) (string, error) {
			time.Sleep(70 * time.Second)
			w.group.Partition(ids[:1], ids[1:2], ids[2:])
			time.Sleep(10 * time.Second)
			w.group.Heal()
			return "", nil
		}
		w.serveAll()
		_, err := call(t.Context(), w.dial("n1", w.tlsOf("app")), "Long", "")
		require.NoError(t, err)
	})
	inWorld(t, "a lasting refusal and a handler's status are not retried", func(t *testing.T, w *world) {
		var runs atomic.Int64
		w.handlers["Fail"] = func(ctx context.Context, n *node.Node, r *wrapperspb.StringValue) (string, error) {
			runs.Add(1)
			if r.Value == "own" {
				return "", status.Error(codes.Unavailable, "the shop is closed")
			}
			_, err := n.Apply(ctx, command("a"), node.NeedsVersion(7))
			return "", err
		}
		w.serveAll()
		conn := w.dial("n1", w.tlsOf("app"))
		settle()
		_, err := call(t.Context(), conn, "Fail", "own")
		require.EqualError(t, err, status.Error(codes.Unavailable, "the shop is closed").Error())
		_, err = call(t.Context(), conn, "Fail", "version")
		require.Equal(t, codes.FailedPrecondition, status.Code(err), err)
		require.ErrorIs(t, err, client.ErrNotApplied)
		require.EqualValues(t, 2, runs.Load())
	})
	inWorld(t, "a generated key expires soon after the deadline", func(t *testing.T, w *world) {
		w.handlers["Key"] = func(ctx context.Context, _ *node.Node, _ *wrapperspb.StringValue) (string, error) {
			return strings.Join(metadata.ValueFromIncomingContext(ctx, grpcwire.GeneratedKey), ","), nil
		}
		w.serveAll()
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		key, err := call(ctx, w.dial("n1", w.tlsOf("app")), "Key", "")
		require.NoError(t, err)
		deadline, _ := ctx.Deadline()
		require.WithinRange(t, grpcwire.ExpiryOf(key), deadline, deadline.Add(15*time.Second))
	})
	inWorld(t, "a caller's own key belongs to its method, request and certificate", func(t *testing.T, w *world) {
		w.serveAll()
		conn, ctx := w.dial("n1", w.tlsOf("app")), metadata.AppendToOutgoingContext(t.Context(), "idempotency-key", "order-17")
		code := func(ctx context.Context, conn *grpc.ClientConn, method, name string) codes.Code {
			_, err := call(ctx, conn, method, name)
			return status.Code(err)
		}
		require.Equal(t, codes.OK, code(ctx, conn, "Map", "a"))
		time.Sleep(2 * time.Minute)
		require.Equal(t, codes.OK, code(ctx, w.dial("n2", w.tlsOf("app")), "Map", "a"), "with a renewed certificate")
		require.Equal(t, codes.AlreadyExists, code(ctx, conn, "Map", "b"))
		require.Equal(t, codes.AlreadyExists, code(ctx, conn, "One", "a"))
		require.Equal(t, codes.AlreadyExists, code(ctx, w.dial("n1", w.tlsOf("other")), "Map", "a"))
		require.Equal(t, codes.AlreadyExists, code(metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer x"), conn, "Map", "a"))
		require.Equal(t, 1, w.counts()["a"])
	})
	inWorld(t, "Drain waits for the open calls, and refuses new ones", func(t *testing.T, w *world) {
		entered := make(chan struct{})
		w.handlers["Slow"] = func(ctx context.Context, n *node.Node, r *wrapperspb.StringValue) (string, error) {
			close(entered)
			time.Sleep(5 * time.Second)
			return apply(ctx, n, command(r.Value))
		}
		p := w.serve("n1", true, w.tlsOf("n1"))
		bare, err := grpc.NewClient("passthrough:///"+addrOf("n1"), w.dialOptions(w.tlsOf("app"))...)
		require.NoError(t, err)
		defer bare.Close()
		open := make(chan error)
		go func() {
			_, err := call(t.Context(), bare, "Slow", "a")
			open <- err
		}()
		<-entered
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, p.service.Drain(short), context.DeadlineExceeded)
		_, err = call(t.Context(), bare, "One", "b")
		require.Equal(t, codes.Unavailable, status.Code(err))
		require.NoError(t, p.service.Drain(t.Context()))
		require.Equal(t, map[string]int{"a": 1, "last": 1}, w.counts())
		require.NoError(t, <-open)
	})
}
