package compat

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// buildTyped builds a program from testdata/typed/app.go and the named files beside it.
func (s source) buildTyped(t *testing.T, names ...string) string {
	dir := testdata(t, "typed")
	files, module := []string{filepath.Join(dir, "app.go")}, "."
	if slices.Contains(names, "devices") {
		module = "contrib/pebblestate"
	} else {
		files = append(files, filepath.Join(dir, "store.go"))
	}
	for _, name := range names {
		files = append(files, filepath.Join(dir, name+".go"))
	}
	return s.compile(t, module, "typed-"+strings.Join(names, "-"), files...)
}

// typedVersion builds the members' program. One of the named files provides the options of typed.New.
func (s source) typedVersion(t *testing.T, name string, files ...string) version {
	return version{name, s.buildTyped(t, append([]string{"process"}, files...)...), s.build(t, "cmd/raftctl")}
}

// TestLongTypedStored continues from each release's golden directories of a group with Maps, an alarm, a delivery and
// a witness. Then the last release takes them back. testdata/typed/stored.go says what is in them.
func TestLongTypedStored(t *testing.T) {
	long(t)
	continueTyped(t, "typed.tar.gz", "stored", "stored_steps", "options")
}

// TestLongHalfDoneCommandsStored replays the log of a program with neither typed.Atomic nor typed.Isolated, in which
// failed commands have changed the state. testdata/typed/stored_no_mode.go says what is stored.
func TestLongHalfDoneCommandsStored(t *testing.T) {
	long(t)
	release15.continueRounds(t, "no-mode.tar.gz", func(t *testing.T, s source) stored {
		return stored(s.buildTyped(t, "stored_no_mode", "stored_steps", "options"))
	})
}

// continueTyped runs rounds of the program that consists of the named files. The archive has the first round.
func continueTyped(t *testing.T, archive string, files ...string) {
	continueRounds(t, archive, func(t *testing.T, s source) stored { return stored(s.buildTyped(t, files...)) })
}

// continueRounds continues a program from the first round that each release has left in the archive.
func continueRounds(t *testing.T, archive string, build func(*testing.T, source) stored) {
	if r := release(*record); r != "" {
		dir := t.TempDir()
		build(t, r.source(t)).run(t, dir, "0")
		pack(t, dir, r.create(t, archive))
	}
	eachRelease(t, archive, func(t *testing.T, r release) { r.continueRounds(t, archive, build) })
}

// continueRounds runs the round after the one in the release's archive. Then the last release takes the directories back.
func (r release) continueRounds(t *testing.T, archive string, build func(*testing.T, source) stored) {
	current, dir := build(t, checkout(t)), unpack(t, r.file(archive))
	current.run(t, dir, "1")

	if r == lastRelease {
		build(t, r.source(t)).run(t, dir, "2")
		current.run(t, dir, "3")
	}
}

// TestLongUpgradeOfATypedService takes two full members and a witness from the last release to this checkout and back, under
// load and one at a time. Meanwhile each version rings alarms, delivers the feed, and continues the other's cursors.
func TestLongUpgradeOfATypedService(t *testing.T) {
	long(t)
	g := startTypedGroup(t, lastRelease.source(t).typedVersion(t, "old", "options"), checkout(t).typedVersion(t, "new", "options"))
	a, b := g.members[0], g.members[1]
	endLoad := g.load("load", g.members)

	g.restart(a, g.new)
	for _, pair := range [][2]*member{{a, b}, {b, a}} {
		g.catchUpBySnapshot(pair[0], pair[1])
		g.verifyEffectsUnder(pair[0])
		g.failOverThroughWitness(pair[0], pair[1])
	}
	g.restart(g.witness, g.new)
	g.failOverThroughWitness(a, b)
	g.compareStates()

	g.restart(b, g.new)
	g.catchUpBySnapshot(a, b)
	g.verifyEffectsUnder(a)

	for _, m := range []*member{a, g.witness, b} {
		g.restart(m, g.old)
		g.verifyEffectsUnder(a)
	}
	endLoad()
	g.verifyEffects()
	g.compareStates()
}

// typedGroup runs testdata/typed/process.go. The members of its upgrade are the full ones.
type typedGroup struct {
	*upgrade
	witness  *member
	receiver *receiver
	reader   feedReader
}

// startTypedGroup starts two full members and a witness with the old version.
func startTypedGroup(t *testing.T, old, current version) *typedGroup {
	receiver := startReceiver(t)
	all := membersOf("", newProcesses(t, 3, "--receiver", receiver.url, "--last-is-witness")...)
	g := &typedGroup{upgrade: &upgrade{t: t, old: old, new: current, members: all[:2]}, witness: all[2], receiver: receiver}
	g.witness.args = append(g.witness.args, "--witness")
	for _, m := range all {
		m.start(old)
	}
	g.reader.cursor = g.summary(all[0]).End
	g.begin()
	return g
}

// summary is a part of the Reading in testdata/typed/app.go.
type summary struct {
	Increments, Expired, Events uint64
	End                         string
}

func (g *typedGroup) summary(m *member) (s summary) {
	g.must("a summary", func(m *member) error {
		text, err := m.call("GET", "/summary")
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(text), &s)
	}, m)
	return s
}

// verifyEffects makes increments, and requires the timers of all increments so far to expire. It then requires all
// events so far to reach the receiver, and a reader that moves from member to member to get the same events.
func (g *typedGroup) verifyEffects() {
	for _, m := range g.members {
		if m.running == nil {
			continue
		}
		g.must("a write", g.plain.write, m)
		increments := g.summary(m).Increments
		var s summary
		eventually(g.t, "the alarm rings", func() error {
			s = g.summary(m)
			if s.Expired < increments {
				return fmt.Errorf("%d of %d timers have expired", s.Expired, increments)
			}
			return nil
		})
		g.must("following the feed", func(m *member) error { return g.reader.follow(m, s.Events) }, m)
		require.Equal(g.t, g.reader.events[:s.Events], g.receiver.await(s.Events), "the events on %v, and those delivered", m)
	}
}

func (g *typedGroup) verifyEffectsUnder(leader *member) {
	g.t.Logf("%v rings the alarm, and delivers the feed", leader)
	g.under(leader, g.verifyEffects)
}

// failOverThroughWitness makes writes that only the leader and the witness have, and then kills the leader.
func (g *typedGroup) failOverThroughWitness(leader, behind *member) {
	g.t.Logf("%v passes the entries of %v on to %v", g.witness, leader, behind)
	behind.kill()
	g.verify()
	leader.kill()
	behind.start(behind.version)
	g.verify()
	g.verifyEffects()
	leader.start(leader.version)
	g.verify()
}

func (g *typedGroup) compareStates() {
	for _, m := range g.members {
		m.operate(g.other(m), "verify")
		require.NotContains(g.t, strings.ToLower(m.running.Log()), "diverged", "in the log of %v", m)
	}
}
