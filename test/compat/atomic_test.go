package compat

import (
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestLongAtomicStored continues from each release's golden directories of groups with atomic commands, keys that
// expire early, and holds. Then the last release takes them back. testdata/typed/stored_atomic.go says what is in them.
func TestLongAtomicStored(t *testing.T) {
	long(t)
	continueTyped(t, "atomic.tar.gz", "stored_atomic", "stored_steps", "options", "atomic")
}

// TestLongUpgradeOfAnAtomicService takes three members with atomic commands and compression from the last release to this
// checkout and back, one at a time. All the while each member gets writes, and requests that fail or panic. Under a
// leader of either version, those must change nothing and stop nobody. The group is held for the first steps.
func TestLongUpgradeOfAnAtomicService(t *testing.T) {
	long(t)
	g := startHeldAtomicGroup(t, lastRelease.source(t).typedVersion(t, "old", "options", "atomic", "atomic_routes"),
		checkout(t).typedVersion(t, "new", "options", "atomic", "atomic_routes"))
	a, b, c := g.members[0], g.members[1], g.members[2]
	// The long name of the counter makes each command worth compressing.
	endLoad, endBadLoad := g.load(strings.Repeat("load", 100), g.members), g.badLoad()

	g.restart(a, g.new)
	for _, pair := range [][2]*member{{a, b}, {b, a}} {
		g.catchUpBySnapshot(pair[0], pair[1])
		g.verifyAtomicUnder(pair[0])
		g.under(pair[0], func() { g.verifyToken(a) })
		require.Zero(t, g.summary(pair[0]).Expired, "timers that have expired in a held group")
		require.Zero(t, g.receiver.count(), "events that a held group has delivered")
	}
	a.operate(g.new, "release", "--yes")
	g.verifyEffectsUnder(a)
	g.verifyEffectsUnder(b)
	g.crashLeader(a)

	g.restart(b, g.new)
	for _, leader := range []*member{a, c} {
		g.verifyAtomicUnder(leader)
		g.crashLeader(leader)
	}
	g.compareStates()

	g.restart(c, g.new)
	g.verifyAtomicUnder(c)
	g.catchUpBySnapshot(a, c)

	for _, m := range g.members {
		g.restart(m, g.old)
		g.verifyAtomicUnder(c)
	}
	endBadLoad()
	endLoad()
	g.verifyEffects()
	g.compareStates()
}

// TestLongUpgradeThatOptsInToAtomic takes a typed service under load from a program without atomic commands to one with them.
func TestLongUpgradeThatOptsInToAtomic(t *testing.T) {
	long(t)
	g := startTypedGroup(t, lastRelease.source(t).typedVersion(t, "old", "no_rollback"),
		checkout(t).typedVersion(t, "new", "options", "atomic", "atomic_routes"))
	a, b := g.members[0], g.members[1]
	endLoad := g.load("load", g.members)

	g.restart(a, g.new)
	g.verifyEffectsUnder(a)
	g.verifyEffectsUnder(b)
	g.restart(a, g.old) // a canary can go back
	g.restart(a, g.new)
	g.catchUpBySnapshot(b, a)
	g.compareStates()

	g.restart(b, g.new)
	g.verifyEffectsUnder(b) // The witness still runs the old program.
	g.restart(g.witness, g.new)
	for _, m := range g.members {
		g.verifySlips(m)
	}
	for _, m := range g.members {
		m.kill() // it replays entries from before and after the upgrade
		m.start(g.new)
		g.verifyNoSlipRemains(m)
	}
	endLoad()
	g.verifyEffects()
	g.compareStates()
}

// startHeldAtomicGroup starts three full members with the old version, and restores their own backup with a hold.
func startHeldAtomicGroup(t *testing.T, old, current version) *typedGroup {
	receiver := startReceiver(t)
	members := membersOf("", newProcesses(t, 3, "--receiver", receiver.url, "--compress-raft")...)
	g := &typedGroup{upgrade: &upgrade{t: t, old: old, new: current, members: members}, receiver: receiver}
	for _, m := range members {
		m.start(old)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	members[0].operate(old, "backup", backup)
	members[0].operate(old, "restore", "--hold", "--yes", backup)
	g.reader.cursor = g.summary(members[0]).End
	g.begin()
	return g
}

// slips has a part of the answer to each kind of the command slip.
var slips = map[string]string{"error": "it has slipped", "long-error": "it has slipped", "panic": `"slip" would panic`}

// badLoad sends failing requests to all members at once, until end is called. None of them may succeed.
func (g *typedGroup) badLoad() (end func()) {
	ctx, cancel := context.WithCancel(g.t.Context())
	var running sync.WaitGroup
	g.t.Cleanup(running.Wait)
	for _, m := range g.members {
		running.Go(func() {
			for ctx.Err() == nil && !g.t.Failed() {
				for kind := range slips {
					_, err := m.call("POST", "/slips/"+kind)
					assert.Error(g.t, err, "a slip of the kind %s on %s", kind, m.id)
					time.Sleep(10 * time.Millisecond)
				}
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
		for _, m := range g.members {
			g.verifyNoSlipRemains(m)
		}
	}
}

// verifyAtomicUnder requires the right answers to failing requests through every member.
func (g *typedGroup) verifyAtomicUnder(leader *member) {
	g.t.Logf("%v leads, and all members get requests that fail", leader)
	g.under(leader, func() {
		for i, m := range g.members {
			g.verifySlips(m)
			g.verifyClaim(m, g.members[(i+1)%len(g.members)])
			g.verifyNoSlipRemains(m)
		}
	})
}

func (g *typedGroup) verifySlips(m *member) {
	for kind, want := range slips {
		g.mustFail(m, "/slips/"+kind, want)
	}
}

// verifyClaim claims a new name through one member. Through the other, a second claim would panic, a retry of the
// first gets the first result, and a claim whose key has expired does not run.
func (g *typedGroup) verifyClaim(first, second *member) {
	name, expires := rand.Text(), time.Now().Add(30*time.Minute).Unix()
	path := func(name, key string, expires int64) string {
		return fmt.Sprintf("/claims/%s?key=%s-%s&expires=%d", name, name, key, expires)
	}
	claim := func(m *member) (answer string) {
		g.must("a claim", func(m *member) (err error) {
			answer, err = m.call("POST", path(name, "first", expires))
			return err
		}, m)
		return answer
	}
	answer := claim(first)
	g.mustFail(second, path(name, "second", expires), `"claim" would panic`)
	require.Equal(g.t, answer, claim(second), "the answer of %v to a retry", second)
	g.mustFail(second, path("slips", name, 1), "expired")
}

// verifyToken sends a command with a random field twice. Both attempts must succeed, and the command must run once.
func (g *typedGroup) verifyToken(m *member) {
	c := g.client(rand.Text())
	c.least, c.most = 1, 1
	for range 2 {
		g.must("a token", func(m *member) error {
			_, err := m.call("POST", "/tokens/"+c.counter)
			return err
		}, m)
	}
	for _, m := range g.members {
		g.must("a read", c.read, m)
	}
}

// mustFail repeats a write until its error has the wanted text. The write must never succeed.
func (g *typedGroup) mustFail(m *member, path, want string) {
	g.t.Helper()
	eventually(g.t, fmt.Sprintf("%v answers %s with %q", m, path, want), func() error {
		_, err := m.call("POST", path)
		require.Error(g.t, err, "%s on %v", path, m)
		if !strings.Contains(err.Error(), want) {
			return err
		}
		return nil
	})
}

func (g *typedGroup) verifyNoSlipRemains(m *member) {
	g.must("a read", g.client("slips").read, m) // A new client expects 0.
}
