package replica

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// hostMode is all that differs between a Host of many groups and that of one replica. It is chosen
// when the Host is made.
type hostMode interface {
	settings() *modeSettings
	// links returns a replica's view of the liveness table; nil: the Host exchanges no heartbeats.
	links(g raft.GroupID) *liveness.Links
	// beginLog takes the first write of a log. It returns what the log holds after it, and the write
	// if that is left to the replica's first turn.
	beginLog(r *Replica, s logmanager.Stored, w *logmanager.Write) (
		logmanager.Stored, *logmanager.Write, error)
	// attach starts what a replica needs for its turns, and returns its running applier.
	attach(r *Replica, a *apply.Applier, report func()) *apply.Runner
	// trimCache ends each turn.
	trimCache(l *loop)
	// detach is told that a replica has ended, and completed its calls.
	detach(r *Replica)
	// done returns a channel that is closed when nothing works for the replica any longer.
	done(r *Replica) <-chan struct{}
	// stopHeartbeats and close are the first and the last step of the Host's end, after its replicas.
	stopHeartbeats()
	close()
}

// modeSettings are the constants of a hostMode.
type modeSettings struct {
	sharedLog bool // other groups write to the log, and need its room
	// onDemand: a stable replica (see [core.Summary]) leaves it to readers to build its view (see
	// view_demand.go), and gets no turn for news that changes only that view (see [member.Awaits]).
	onDemand bool
	// shrinkAfter is for how long a replica that does not sleep keeps its buffers when it applies
	// nothing.
	shrinkAfter time.Duration
	// expectsJoiners: replicas are moved here all the time, so one without data is no cause to warn.
	expectsJoiners bool
	emptying       string // tells an operator how to delete a replica's data
}

func (r *Replica) onDemand() bool { return r.host.mode.settings().onDemand }

// sole is the hostMode of a replica that has a Host to itself. The Host starts and ends with it.
type sole struct{ *Host }

var soleSettings = modeSettings{
	shrinkAfter: time.Minute, emptying: "empty the whole data directory",
}

func (sole) settings() *modeSettings            { return &soleSettings }
func (sole) links(raft.GroupID) *liveness.Links { return nil }
func (sole) trimCache(*loop)                    {}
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
	return apply.Start(a, report, r.End) // the state machine is guaranteed one goroutine
}

// shared is the hostMode of a Host of many groups.
type shared struct{ *Host }

var sharedSettings = modeSettings{
	sharedLog: true, onDemand: true, shrinkAfter: 5 * time.Second, expectsJoiners: true,
	emptying: "call Host.Remove for the group",
}

func (shared) settings() *modeSettings                { return &sharedSettings }
func (s shared) links(g raft.GroupID) *liveness.Links { return s.liveness.table.Join(g) }
func (shared) trimCache(l *loop)                      { l.member.TrimCache(l.affordCache) }
func (shared) detach(*Replica)                        {}
func (shared) done(r *Replica) <-chan struct{}        { return r.closed }
func (s shared) stopHeartbeats()                      { s.liveness.stop() }

// beginLog lets many groups share the sync.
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
