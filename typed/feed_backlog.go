package typed

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// ErrUndelivered means that a group was not deleted, because events of a [Feed] wait for a delivery, or because the
// group could not say whether any do. Repair the receiver and delete the group again, or discard the events as the
// text of the error says.
var ErrUndelivered = bridge.ErrUndelivered

// backlog is what a member knows about the undelivered events of one feed. It decides only which commands the leader
// admits to the log, so members need not agree on it.
type backlog struct {
	// waiting counts the undelivered events, each once for every delivery that has yet to send it.
	waiting atomic.Uint64
	// full is the refusal of a command that appends events. It is nil while every delivery has room.
	full atomic.Pointer[error]
	// appenders has the *method of each command that this member has seen append to the feed. Only those are refused,
	// so the command that raises the limit gets through. After a restart, each of them may get through once more.
	appenders sync.Map
}

// noteAppends follows the command of an entry.
func (a *actor) noteAppends(state any, command *method, entry raft.Index) {
	for i, f := range a.feeds {
		if len(f.deliveries) == 0 {
			continue
		}
		if events := f.log(state).events; len(events) > 0 && events[len(events)-1].index == entry {
			if _, known := a.backlogs[i].appenders.Load(command); !known {
				a.backlogs[i].appenders.Store(command, nil)
			}
		}
	}
}

// feedsChanged follows a change of the state. The caller holds that for writing.
func (a *actor) feedsChanged(state any) {
	for i, f := range a.feeds {
		l := f.log(state)
		a.readers[i].notify(l)
		var waiting uint64
		var full *error
		for _, d := range f.deliveries {
			p, _ := l.progressOf(d.name)
			waiting += l.count() - p.count
			if l.backlogShare(p) >= 1 && a.member != nil { // a simulation delivers nothing
				full = new(a.fullBacklog(f, p.name, l.count()-p.count))
			}
		}
		a.backlogs[i].waiting.Store(waiting)
		a.backlogs[i].full.Store(full)
	}
}

// cure says how events that wait get delivered.
func (a *actor) cure() string {
	if a.Held() {
		return "release the group, which is held"
	}
	return "repair the receiver"
}

func (a *actor) fullBacklog(f *feed, delivery string, events uint64) error {
	return fmt.Errorf("%w: %d events of the feed %q wait for the delivery %q, and there is no room for more; %s, or make "+
		"room with a command that only calls Log.SetLimit", raft.ErrBusy, events, f.name, delivery, a.cure())
}

// admit returns why the leader takes no such command now.
func (m *machine) admit(c *envelope) error {
	if isControl(c.name) {
		return m.admitControl(c)
	}
	isReceipt := func(f *feed) bool { return f.receipt.method.name == string(c.name) }
	if m.refusing.Load() > 0 && !slices.ContainsFunc(m.feeds, isReceipt) {
		return fmt.Errorf("%w: the group is being deleted, and waits for its deliveries", raft.ErrBusy)
	}
	for i := range m.backlogs {
		if refusal := m.backlogs[i].full.Load(); refusal != nil {
			if _, appends := m.backlogs[i].appenders.Load(m.app.commands[string(c.name)]); appends {
				return *refusal
			}
		}
	}
	return nil
}

// Delivers implements bridge.Delivering.
func (a *actor) Delivers() bool {
	return slices.ContainsFunc(a.feeds, func(f *feed) bool { return len(f.deliveries) > 0 })
}

// Undelivered implements bridge.Delivering.
func (a *actor) Undelivered() (events uint64) {
	for i := range a.backlogs {
		events += a.backlogs[i].waiting.Load()
	}
	return events
}

// AwaitDeliveries implements bridge.Delivering.
func (m *machine) AwaitDeliveries(ctx context.Context) (waiting string) {
	for {
		changed := m.NextChange()
		events := m.Undelivered()
		if events == 0 {
			return ""
		}
		if m.Held() || ctx.Err() != nil {
			return fmt.Sprintf("%d events wait; %s", events, m.cure())
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// RefuseCommands implements bridge.Delivering.
func (a *actor) RefuseCommands() (reopen func()) {
	a.refusing.Add(1)
	return func() { a.refusing.Add(-1) }
}
