package hangs

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// blockage returns the text of the warning about a blocked logger, or "".
func blockage(h node.Health) string {
	i := slices.IndexFunc(h.Warnings, func(f node.Finding) bool { return f.Kind == "logger-blocked" })
	if i < 0 {
		return ""
	}
	return h.Warnings[i].Text
}

func TestGroupWorksWhileAllLoggersAreBlocked(t *testing.T) {
	slow.Test(t)
	for _, s := range []setup{{}, {grpc: true}, {hosted: true}} {
		bubble.Run(t, fmt.Sprintf("%+v", s), func(t *testing.T) {
			g := startGroup(t, s)
			leader, followers := g.roles()
			for _, m := range g.members {
				m.block(logging)
			}

			followers[0].release()
			followers[0].stop()
			time.Sleep(10 * time.Second)
			g.requireCommits(leader, followers[1])
			require.Equal(t, node.Leader, leader.Status().Role)

			followers[0].start()
			g.wires.reset()
			g.requireCommits(g.members...)
			time.Sleep(10 * time.Second)
			health := leader.Health()
			require.True(t, health.OK(), "%v", health.Problems)
			require.Contains(t, blockage(health), "the logger is blocked")
			if s.hosted {
				require.True(t, leader.host.Health().Ready)
			}

			leader.release()
			time.Sleep(time.Second)
			require.Empty(t, blockage(leader.Health()))
			require.Contains(t, leader.lines.all(), "raft: a member answers again")
		})
	}
}

func TestBlockedLoggerDelaysNeitherACallNorTheStop(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		g := startGroup(t, setup{})
		leader, followers := g.roles()
		leader.block(logging)
		followers[0].stop()
		followers[1].stop()

		// The call is slow, so it logs a line after its deadline.
		begun := time.Now()
		_, err := leader.Apply(within(t, 500*time.Millisecond), command)
		require.Error(t, err)
		require.LessOrEqual(t, time.Since(begun), 550*time.Millisecond)

		time.Sleep(5 * time.Second)
		begun = time.Now()
		leader.stop()
		require.Zero(t, time.Since(begun))

		before := leader.lines.all()
		leader.release()
		time.Sleep(time.Minute)
		require.Equal(t, before, leader.lines.all(), "no call begins after the stop")
	})
}

// slowLog is a handler that takes half a second for each line. It holds no mutex meanwhile, unlike the handlers of package
// slog, because virtual time stands still while a goroutine waits for a mutex.
type slowLog struct {
	*lines
	attrs []slog.Attr
}

func newSlowLog() slowLog { return slowLog{lines: new(lines)} }

func (l slowLog) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }
func (l slowLog) WithGroup(string) slog.Handler                    { return l }

func (l slowLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return slowLog{l.lines, slices.Concat(l.attrs, attrs)}
}

func (l slowLog) Handle(_ context.Context, r slog.Record) error {
	time.Sleep(500 * time.Millisecond)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.messages = append(l.messages, fmt.Sprintln(r.Message, l.attrs))
	return nil
}

func (l slowLog) text() string { return strings.Join(l.all(), "") }

// alone returns the options of a group of one.
func alone(t *testing.T, h slog.Handler) node.Options {
	link := transport.NewNetwork(1).Transport("a:1")
	t.Cleanup(func() { require.NoError(t, link.Close()) })
	return node.Options{
		ID: "a", Dir: t.TempDir(), Peers: []raft.Peer{{ID: "a", Addr: "a:1"}}, StateMachine: &machine{newGate()},
		Transport: link, Logger: slog.New(h),
	}
}

func TestStopWaitsForASlowLogger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := newSlowLog()
		n, err := node.Start(alone(t, out))
		require.NoError(t, err)
		require.NoError(t, n.Stop(within(t, time.Minute)))
		require.Regexp(t, `(?s)member has started.*member has stopped`, out.text())
	})
}

func TestStopKeepsItsDeadlineBesideASlowLogger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := newSlowLog()
		n, err := node.Start(alone(t, out))
		require.NoError(t, err)
		begun := time.Now()
		require.NoError(t, n.Stop(within(t, 200*time.Millisecond)))
		require.Equal(t, 200*time.Millisecond, time.Since(begun))
		time.Sleep(time.Minute)
		require.Len(t, out.all(), 1)
	})
}

func TestFailedStartWaitsForASlowLogger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := newSlowLog()
		o := alone(t, out)
		o.Peers, o.Bootstrap = nil, node.BootstrapNever
		require.NoError(t, o.Transport.Close())
		_, err := node.Start(o)
		require.ErrorIs(t, err, raft.ErrStopped)
		require.Contains(t, out.text(), "waits for")
	})
}

// panicking is a state machine that panics at its first command.
type panicking struct{ *machine }

func (panicking) Apply(raft.Entry) any { panic("a bug") }

// A program may exit as soon as its member has failed, and only the log has the stack of the panic.
func TestSlowLoggerHasTheFailureWhenTheMemberIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := newSlowLog()
		o := alone(t, out)
		o.StateMachine = panicking{&machine{newGate()}}
		n, err := node.Start(o)
		require.NoError(t, err)
		defer n.Stop(within(t, time.Minute))

		_, err = n.Apply(within(t, time.Minute), command)
		require.Error(t, err)
		<-n.Done()

		require.Regexp(t, `(?s)member has failed.* stack=`, out.text())
	})
}

func TestFailedMemberIsDoneAlthoughItsLoggerIsBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := alone(t, blockedHandler(t))
		o.StateMachine = panicking{&machine{newGate()}}
		n, err := node.Start(o)
		require.NoError(t, err)
		defer n.Stop(within(t, time.Minute))

		begun := time.Now()
		_, err = n.Apply(within(t, time.Minute), command)
		require.Error(t, err)
		require.Less(t, time.Since(begun), time.Second)
		<-n.Done()
		require.LessOrEqual(t, time.Since(begun), 2*time.Second)
	})
}

func TestHostWaitsForASlowLoggerButNotForABlockedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slowOutput := newSlowLog()
		for _, h := range []slog.Handler{slowOutput, blockedHandler(t)} {
			o := alone(t, h)
			host, err := node.NewHost(node.HostOptions{ID: o.ID, Dir: o.Dir, Transport: o.Transport, Logger: o.Logger})
			require.NoError(t, err)
			begun := time.Now()
			require.NoError(t, host.Stop(within(t, time.Minute)))
			require.LessOrEqual(t, time.Since(begun), 2*time.Second)
		}
		require.Contains(t, slowOutput.text(), "host has stopped")
	})
}

func TestHandlerMayCallItsMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := callingLog{member: make(chan *node.Node, 1), result: make(chan error, 1)}
		n, err := node.Start(alone(t, slog.NewTextHandler(out, nil)))
		require.NoError(t, err)
		out.member <- n
		require.NoError(t, <-out.result)
		require.NoError(t, n.Stop(within(t, time.Minute)))
	})
}

// callingLog is the output of a logger that applies a command when its member becomes the leader.
type callingLog struct {
	member chan *node.Node
	result chan error
}

func (l callingLog) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "role=leader") {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_, err := (<-l.member).Apply(ctx, command)
		l.result <- err
	}
	return len(p), nil
}

// blockedHandler returns a handler that blocks until the test ends.
func blockedHandler(t *testing.T) handler {
	h := handler{newGate(), new(lines)}
	h.block(logging)
	t.Cleanup(h.release)
	return h
}

func TestStoresWorkWhileTheirLoggerIsBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Each store warns of a foreign file in its directory.
		logDir, snapshotDir := t.TempDir(), t.TempDir()
		for _, dir := range []string{logDir, snapshotDir} {
			require.NoError(t, os.WriteFile(filepath.Join(dir, "foreign"), nil, 0o600))
		}
		blocked := blockedHandler(t)
		log := slog.New(blocked)
		segments, err := logmanager.OpenDir(logDir, logmanager.SegmentOptions{Peer: "a", Logger: log})
		require.NoError(t, err)
		files, err := snapshot.OpenDir(snapshotDir, snapshot.Options{Group: "default", Peer: "a", Logger: log})
		require.NoError(t, err)
		o := alone(t, slog.NewTextHandler(io.Discard, nil))
		o.Store, o.Snapshots = segments, files
		n, err := node.Start(o)
		require.NoError(t, err)

		_, err = n.Apply(within(t, time.Minute), command)
		require.NoError(t, err)
		require.Len(t, blocked.lines.all(), 2, "each store has a line in the handler")
		require.NoError(t, n.Stop(within(t, time.Minute)))
		require.NoError(t, segments.Close())
		require.NoError(t, files.Close())
	})
}

func TestAutopilotWorksWhileItsLoggerIsBlocked(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		network, seeds := transport.NewNetwork(1), []string{"n0:1", "n1:1", "n2:1"}
		launch := func(i int) *autopilot.Pilot {
			return launchPilot(t, network, i, slog.New(blockedHandler(t)),
				autopilot.Options{Seeds: seeds, Expect: 3, Admit: autopilot.AdmitAll, DeadAfter: 30 * time.Second})
		}
		pilots := []*autopilot.Pilot{launch(0), launch(1), launch(2)}
		time.Sleep(10 * time.Second)
		require.NotNil(t, pilots[0].Node())

		require.NoError(t, pilots[2].Stop(within(t, time.Minute)))
		launch(3)
		synctest.Sleep(2 * time.Minute)
		members := pilots[0].Node().Status().Configuration
		require.True(t, members.IsVoter("n3") && !members.IsVoter("n2"), "%v", members)
		require.NotEmpty(t, blockage(pilots[0].Node().Health()))
	})
}
