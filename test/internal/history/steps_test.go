package history_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/history"
	"github.com/jraft-go/jraft/transport"
)

var (
	stepFlag = flag.Int("step", 0, "the only step at which TestLongCrashes kills the leader")
	allFlag  = flag.Bool("all-crashes", false, "play each step in four ways instead of two")
)

// maxSteps is far more than any command has.
const maxSteps = 200

// TestLongCrashes kills the directory's leader at every step of a creation, a deletion and a move.
func TestLongCrashes(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" && *stepFlag == 0 {
		t.Skip("plays a history for every step: set JRAFT_LONG=1")
	}
	for _, verb := range []history.Verb{history.Create, history.Delete, history.Drain} {
		for name, c := range map[string]history.Crash{
			"own-returns": {Own: true, Returns: true}, "own-gone": {Own: true},
			"other-returns": {Returns: true}, "other-gone": {},
		} {
			if c.Own == c.Returns && !*allFlag && *stepFlag == 0 {
				continue
			}
			t.Run(fmt.Sprint(verb, "-", name), func(t *testing.T) {
				t.Parallel()
				c.Verb, c.Step = verb, *stepFlag
				if c.Step > 0 {
					crash(t, c)
					return
				}
				for c.Step = 1; crash(t, c) && !t.Failed(); c.Step++ {
					require.Less(t, c.Step, maxSteps, "the work has no end")
				}
				t.Logf("%d steps", c.Step-1)
				require.True(t, c.Step > 8 || t.Failed(), "it has at least two entries, with four steps each")
			})
		}
	}
}

// crash reports whether the work had that many steps.
func crash(t *testing.T, c history.Crash) (crashed bool) {
	name := t.Name()
	synctest.Test(t, func(t *testing.T) {
		r := history.PlayCrash(c, func(p history.Program) history.System { return openCluster(t, 0, p) })
		crashed = r.Counts["crashes"] > 0
		if len(r.Failures) > 0 || *printFlag {
			t.Logf("the history of %+v:\n%s", c, strings.Join(r.Lines, "\n"))
		}
		for _, f := range r.Failures {
			t.Errorf("BROKEN in step %d: %s: %s\nreplay: go -C test test ./internal/history "+
				"-run '%s' -step %d -count 20 -failfast", c.Step, f.Checker, f.Text, name, c.Step)
		}
	})
	return crashed
}

// trap counts steps in the messages of all machines, and silences its victim at one of them. A step
// is the first message with an entry of the directory, with a commit index of the directory, with a
// configuration of any group, or with a group's request for votes. If the victim sends it, that is
// two steps: one before it leaves, and one after.
type trap struct {
	mu       sync.Mutex
	seen     map[event]bool // also from before it was set
	victim   raft.PeerID
	left     int // steps; 0: it is not set
	sprung   chan string
	silenced bool // until the victim boots again
}

type event struct {
	group raft.GroupID
	what  string
	index raft.Index
}

func (p *trap) CrashAt(victim raft.PeerID, step int) <-chan string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.left, p.sprung = step, make(chan string, 1)
	if step > 0 {
		p.victim = victim
	}
	return p.sprung
}

func eventsOf(m raft.Message) (events []event) {
	isDirectory := m.Group == directory.GroupID
	var commit raft.Index
	switch body := m.Body.(type) {
	case *message.AppendEntries:
		for _, e := range body.Entries {
			if isDirectory || e.Kind == raft.EntryConfiguration {
				events = append(events, event{m.Group, "sends the entry", e.Index})
			}
		}
		commit = body.Commit
	case *message.Heartbeat:
		commit = body.Commit
	case *message.RequestVote:
		events = append(events, event{m.Group, "asks for votes", 0})
	}
	if isDirectory {
		events = append(events, event{m.Group, "announces the commit of", commit})
	}
	return events
}

// passes counts the steps of some messages, and reports whether they leave their sender.
func (p *trap) passes(from raft.PeerID, messages []raft.Message) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	passes := !p.silenced || from != p.victim
	for _, m := range messages {
		for _, e := range eventsOf(m) {
			if p.seen[e] {
				continue
			}
			p.seen[e] = true
			if from == p.victim && p.step("before", e) {
				passes = false
			}
			p.step("after", e)
		}
	}
	return passes
}

// step reports whether it was the last one.
func (p *trap) step(when string, e event) bool {
	if p.left == 0 {
		return false
	}
	p.left--
	if p.left > 0 {
		return false
	}
	p.sprung <- fmt.Sprintf("%s dies %s %s %s %d", p.victim, when, e.group, e.what, e.index)
	p.silenced = true
	return true
}

func (p *trap) watch(id raft.PeerID, t transport.Transport) transport.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.seen == nil {
		p.seen = map[event]bool{}
	}
	p.silenced = p.silenced && id != p.victim
	return watched{t, p, id}
}

type watched struct {
	transport.Transport
	trap *trap
	id   raft.PeerID
}

func (w watched) Send(addr string, messages []raft.Message) {
	if w.trap.passes(w.id, messages) {
		w.Transport.Send(addr, messages)
	}
}

func (w watched) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	if !w.trap.passes(w.id, nil) {
		return nil, transport.ErrUnreachable
	}
	return w.Transport.Call(ctx, addr, r)
}
