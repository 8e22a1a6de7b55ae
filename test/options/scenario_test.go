package options

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"github.com/jraft-go/jraft/node"
)

// run plays the scenario until its end, until a step fails, or until a warning names one of the settings.
func (g *group) run() {
	var wg sync.WaitGroup
	wg.Go(g.scenario)
	wg.Wait()
	// A member with a tiny interval costs much in each moment of virtual time, so the members with settings stop first.
	for _, first := range []bool{true, false} {
		for _, m := range g.all {
			if m.hasSettings == first {
				g.close(m)
			}
		}
	}
	time.Sleep(time.Second) // lets the last dials and messages end
}

// scenario is what every group must be able to do.
func (g *group) scenario() {
	for _, m := range g.all[:3] {
		g.start(m)
	}
	g.agree()
	if g.restarts || g.tunes {
		g.fill()
		g.switchTo(true)
	}
	g.fill()
	g.idle()
	g.refill()
	g.replaceVoter()
	g.failOver()
	g.restartAll()
	if g.restarts || g.tunes {
		g.switchTo(false)
	}
}

// switchTo gives the members the settings or the defaults, one at a time and the leader last.
func (g *group) switchTo(hasSettings bool) {
	leader := g.leader()
	followers := slices.DeleteFunc(slices.Clone(g.all), func(m *member) bool { return m == leader })
	for _, m := range append(followers, leader) {
		m.hasSettings = hasSettings
		switch {
		case m.Node == nil:
			continue
		case g.tunes:
			g.endIfRefused(m.Tune(g.tuningOf(m)))
		default:
			g.close(m)
			g.start(m)
		}
		g.agree()
		// The members now differ. That must work for any length of time, unless this follower's timeout is too short for
		// the leader's heartbeats.
		if c := g.configOf(m); m == followers[0] && hasSettings && (c.ElectionTimeout == 0 || c.ElectionTimeout >= time.Second) {
			time.Sleep(min(c.ElectionTimeout, time.Minute)) // a Host pings more often during its first election timeout
			g.idle()
		}
	}
	g.awaitHealth()
}

// fill applies the largest command through a follower, and then many small ones at once.
func (g *group) fill() {
	g.write(g.follower(), noise()[:g.largestCommand()])
	g.agree()
	before, _ := g.leader().machine.get()
	g.retry("many commands", func(ctx context.Context) error {
		var wg sync.WaitGroup
		m := g.leader()
		for range 200 {
			wg.Add(1)
			m.SubmitWait(ctx, []byte("b"), func(node.Result, error) { wg.Done() })
		}
		wg.Wait()
		if s, _ := m.machine.get(); s.Count < before.Count+200 {
			return fmt.Errorf("only %d were applied", s.Count-before.Count)
		}
		return nil
	})
	g.agree()
}

// idle checks that a sound group keeps its leader, and stays healthy for longer than its report waits by default.
func (g *group) idle() {
	g.awaitHealth()
	term := g.leader().Status().Term
	for range 12 {
		time.Sleep(time.Second)
		for _, m := range g.running() {
			if problems := m.Health().Problems; len(problems) > 0 {
				g.fail("in an idle group, %s reports %v", m, problems)
			}
		}
	}
	if now := g.leader().Status().Term; now != term {
		g.fail("an idle group went from term %d to %d", term, now)
	}
	g.awaitHealth()
}

// refill empties a member after the log was compacted, so that the member needs a snapshot of several chunks.
func (g *group) refill() {
	for _, command := range []string{"a", grow} {
		g.write(g.leader(), []byte(command))
		g.agree()
		for _, m := range g.serving() {
			g.retry(fmt.Sprint("Snapshot on ", m), func(ctx context.Context) error {
				_, err := m.Snapshot(ctx)
				return err
			})
		}
	}
	m := g.follower()
	g.close(m)
	if err := os.RemoveAll(g.dirOf(m)); err != nil {
		g.fail("%w", err)
	}
	g.start(m)
	g.agree()
	g.awaitHealth()
	_, g.hasInstalled = m.machine.get()
	g.write(g.leader(), []byte(shrink))
}

func (g *group) replaceVoter() {
	change := func(c node.Change) {
		g.retry("ChangePeers", func(ctx context.Context) error {
			_, err := g.leader().ChangePeers(ctx, c)
			return err
		})
	}
	old, joiner := g.follower(), g.all[3]
	g.start(joiner)
	change(node.Add(joiner.peer))
	change(node.Remove(old.peer.ID))
	g.close(old)
	g.agree()
	g.awaitHealth()
}

func (g *group) failOver() {
	leader := g.leader()
	g.close(leader)
	g.agree()
	g.start(leader)
	g.agree()
}

func (g *group) restartAll() {
	before, _ := g.leader().machine.get()
	all := g.running()
	for _, m := range all {
		g.close(m)
	}
	for _, m := range all {
		g.start(m)
	}
	g.agree()
	if after, _ := g.leader().machine.get(); after.Count <= before.Count {
		g.t.Errorf("the state was %v before the restart, and is %v after it", before, after)
	}
	g.awaitHealth()
}

// agree checks that a linearizable read on each member sees a write on the leader, and that the states are equal.
func (g *group) agree() {
	leader := g.leader()
	g.write(leader, []byte("a"))
	want, _ := leader.machine.get()
	for _, m := range g.serving() {
		g.retry(fmt.Sprint("Read on ", m), func(ctx context.Context) error {
			var mode node.ReadMode
			if g.configOf(m).LeaseReads {
				mode = node.Lease
			}
			_, err := m.Read(ctx, node.Mode(mode))
			return err
		})
		// No warning excuses a wrong state.
		if got, _ := m.machine.get(); got.Count < want.Count || (got.Count == want.Count && got != want) {
			g.t.Errorf("%s has the state %v after a read, but %s had %v", m, got, leader, want)
		}
	}
}

func (g *group) awaitHealth() {
	g.retry("Health", func(context.Context) error {
		for _, m := range g.running() {
			if h := m.Health(); !h.OK() {
				return fmt.Errorf("%s reports the problems %v, and as unconfirmed %v", m, h.Problems, h.Unconfirmed)
			}
		}
		return nil
	})
}

func (g *group) write(m *member, command []byte) {
	g.retry(fmt.Sprintf("Apply of %d bytes on %s", len(command), m), func(ctx context.Context) error {
		_, err := m.Apply(ctx, command)
		return err
	})
}

func (g *group) leader() (leader *member) {
	g.retry("the election", func(context.Context) error {
		for _, m := range g.serving() {
			if m.Status().Role == node.Leader {
				leader = m
				return nil
			}
		}
		return errors.New("no leader")
	})
	return leader
}

func (g *group) follower() *member {
	leader, all := g.leader(), g.serving()
	return all[slices.IndexFunc(all, func(m *member) bool { return m != leader })]
}

func (g *group) start(m *member) { g.endIfRefused(g.open(m)) }

// retry repeats a call until it succeeds, as a patient program would.
func (g *group) retry(what string, call func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.Background(), g.patience)
	defer cancel()
	for pause := time.Millisecond; ; pause = min(2*pause, g.patience/200) {
		err := call(ctx)
		g.endIfNamed()
		for _, m := range g.running() {
			if m.Err() != nil {
				g.fail("%s has failed: %w", m, m.Err())
			}
		}
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			g.fail("%s: %w", what, err)
		}
		time.Sleep(pause)
	}
}

// endIfRefused takes the result of a start or of Tune.
func (g *group) endIfRefused(err error) {
	if err != nil {
		g.isRefused = true
		g.fail("%w", err)
	}
	synctest.Wait() // a Host logs through a queue
	g.endIfNamed()
}

func (g *group) endIfNamed() {
	if g.log.naming(nil) != "" {
		runtime.Goexit()
	}
}

// fail ends the scenario. The caller of run decides whether the test fails.
func (g *group) fail(format string, args ...any) {
	g.failure = fmt.Errorf(format, args...)
	runtime.Goexit()
}
