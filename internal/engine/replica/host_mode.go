package replica

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// hostMode contains all differences between a Host of many groups and the private Host of a standalone replica. It is
// chosen when the Host is created.
type hostMode interface {
	settings() *modeSettings
	// links returns a replica's view of the liveness table, or nil if the Host exchanges no heartbeats.
	links(g raft.GroupID) *liveness.Links
	// beginLog handles the first write of a new log. It returns the log's state after that write. It also returns the
	// write itself if that is deferred to the replica's first turn.
	beginLog(r *Replica, s logmanager.Stored, w *logmanager.Write) (
		logmanager.Stored, *logmanager.Write, error)
	// attach starts the goroutines that a replica needs, and returns its running applier.
	attach(r *Replica, a *apply.Applier, report func()) *apply.Runner
	// detach is called when a replica has stopped and completed its pending calls.
	detach(r *Replica)
	// done returns a channel that is closed when all of the replica's goroutines have ended.
	done(r *Replica) <-chan struct{}
	// stopHeartbeats and close are the first and the last step of the Host's shutdown, after its replicas have stopped.
	stopHeartbeats()
	close()
}

// modeSettings are the constants of a hostMode.
type modeSettings struct {
	// sharedLog is set if several groups write to the log, and compete for its space.
	sharedLog bool
	// onDemand is set if a stable replica (see [core.Summary]) builds its view only when a reader asks for it (see
	// view_demand.go), and is not woken for progress that changes only that view (see [member.Awaits]).
	onDemand bool
	// shrinkAfter is how long a replica keeps its buffers while it applies nothing, unless it quiesces earlier.
	shrinkAfter time.Duration
	// expectsJoiners is set if replicas are routinely moved to this Host, so that an empty replica needs no warning.
	expectsJoiners bool
	// emptying is the text that tells an operator how to delete a replica's data.
	emptying string
}

func (r *Replica) onDemand() bool { return r.host.mode.settings().onDemand }

// sole is the hostMode of a standalone replica, whose private Host starts and stops with it.
type sole struct{ *Host }

var soleSettings = modeSettings{
	shrinkAfter: time.Minute, emptying: "empty the whole data directory",
}

func (sole) settings() *modeSettings            { return &soleSettings }
func (sole) links(raft.GroupID) *liveness.Links { return nil }
func (s sole) detach(r *Replica)                { s.End(r.fault) }
func (s sole) done(*Replica) <-chan struct{}    { return s.Closed() }
func (sole) stopHeartbeats()                    {}
func (sole) close()                             {}

func (sole) beginLog(r *Replica, s logmanager.Stored, w *logmanager.Write) (
	logmanager.Stored, *logmanager.Write, error,
) {
	err := r.store.Write([]logmanager.Write{*w})
	if err == nil {
		s, err = r.store.Load(r.opts.Group)
	}
	if err != nil {
		return s, nil, fmt.Errorf("raft: begin the log: %w", err)
	}
	return s, nil, nil
}

func (s sole) attach(r *Replica, a *apply.Applier, report func()) *apply.Runner {
	s.run(r.store, 1, 1, r.inbox.poke)
	return apply.Start(a, report, r.End) // a standalone state machine always runs in the same goroutine
}

// shared is the hostMode of a Host of many groups.
type shared struct{ *Host }

var sharedSettings = modeSettings{
	sharedLog: true, onDemand: true, shrinkAfter: 5 * time.Second, expectsJoiners: true,
	emptying: "call Host.Remove for the group",
}

func (shared) settings() *modeSettings                { return &sharedSettings }
func (s shared) links(g raft.GroupID) *liveness.Links { return s.liveness.table.Join(g) }
func (shared) detach(*Replica)                        {}
func (shared) done(r *Replica) <-chan struct{}        { return r.closed }
func (s shared) stopHeartbeats()                      { s.liveness.stop() }

// beginLog defers the write to the replica's first turn, so that many groups share one sync.
func (shared) beginLog(_ *Replica, s logmanager.Stored, w *logmanager.Write) (
	logmanager.Stored, *logmanager.Write, error,
) {
	return afterInitial(s, w), w, nil
}

func (s shared) attach(r *Replica, a *apply.Applier, report func()) *apply.Runner {
	return s.appliers.Start(a, report, r.End)
}

func (s shared) close() {
	s.upgrades.giveUp.Stop()
	s.appliers.Close()
	s.reportEnd()
	s.lines.Close()
}
