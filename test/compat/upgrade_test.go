package compat

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestLongUpgrade takes a group of real processes from the last release to this checkout, under load and
// one member at a time. It rolls back twice: half way, and after the upgrade is complete.
func TestLongUpgrade(t *testing.T) {
	long(t)
	old, current := buildVersions(t, "member")
	for _, store := range []string{"segments", "bbolt"} {
		t.Run(store, func(t *testing.T) {
			members := membersOf("", newProcesses(t, 5, "--store", store)...)
			(&upgrade{t: t, old: old, new: current, members: members}).run()
		})
	}
}

// TestLongLargeSnapshotOfAnIdleGroup sends a snapshot from the last release to this checkout, and back. Only a member whose log
// has been idle for a second hashes in the background, and syncs a file after each 16 MiB.
func TestLongLargeSnapshotOfAnIdleGroup(t *testing.T) {
	long(t)
	old, current := buildVersions(t, "member")
	members := membersOf("", newProcesses(t, 3, "--noise", "17")...)
	u := &upgrade{t: t, old: old, new: current, members: members, idleBeforeSnapshot: 1200 * time.Millisecond}
	a, b, c := members[0], members[1], members[2]
	a.start(current)
	b.start(old)
	c.start(old)
	u.begin()
	u.catchUpBySnapshot(a, b)
	u.catchUpBySnapshot(b, a)
}

// upgrade is one group, and the clients that know its state.
type upgrade struct {
	t        *testing.T
	old, new version
	members  []*member
	digests  sync.Map
	plain    *client
	once     *client // its session lasts through all versions, snapshots and backups
	// idleBeforeSnapshot is how long restartBehindTheLog sends no command before it asks for a snapshot.
	idleBeforeSnapshot time.Duration
}

func (u *upgrade) run() {
	voters := u.members[:3]
	a, b, c := voters[0], voters[1], voters[2]
	for _, m := range voters {
		m.start(u.old)
	}
	u.begin()
	endLoad := u.load("first", voters)

	u.restart(a, u.new)
	u.catchUpBySnapshot(a, b)
	u.catchUpBySnapshot(b, a)
	u.crashLeader(a)

	u.restart(b, u.new)
	u.crashLeader(c)
	u.crashLeader(a) // the two versions need each other's votes
	u.joinAndLeave(u.members[3], u.old, a)
	u.joinAndLeave(u.members[4], u.new, c)
	endLoad()
	u.restoreBackup(c, a)
	u.restoreBackup(a, c)
	endLoad = u.load("second", voters)
	u.catchUpBySnapshot(c, b) // for a while only new members run

	u.restart(b, u.old)
	a.kill()
	a.start(u.old)
	u.lead(a)

	for _, m := range voters {
		u.restart(m, u.new)
	}
	u.catchUpBySnapshot(a, c)
	for _, m := range voters {
		m.kill()
	}
	for _, m := range voters {
		m.start(u.new)
	}
	u.verify()

	for _, m := range voters {
		u.restart(m, u.old)
		u.lead(m)
	}
	endLoad()
}

func (u *upgrade) begin() {
	u.plain, u.once = u.client("plain"), u.client("once")
	u.once.beginSession(u.members[0])
	u.must("a write", u.once.write, u.members[0])
}

func (u *upgrade) client(counter string) *client {
	return &client{t: u.t, counter: counter, digests: &u.digests}
}

// load runs clients with and without a session, until end is called. That checks their counters on
// every member.
func (u *upgrade) load(name string, members []*member) (end func()) {
	ctx, cancel := context.WithCancel(u.t.Context())
	var running sync.WaitGroup
	u.t.Cleanup(running.Wait)
	var clients []*client
	for i := range 2 * len(members) {
		c := u.client(fmt.Sprint(name, i))
		if i < len(members) {
			c.beginSession(members[i])
		}
		clients = append(clients, c)
		running.Go(func() { c.run(ctx, members) })
	}
	return func() {
		cancel()
		running.Wait()
		var writes uint64
		for _, c := range clients {
			for _, m := range members {
				u.must("a read", c.read, m)
			}
			require.NotZero(u.t, c.least, "writes of client %s", c.counter)
			writes += c.least
		}
		u.t.Logf("every member has the %d writes of the load", writes)
	}
}

func (u *upgrade) must(what string, request func(*member) error, m *member) {
	u.t.Helper()
	eventually(u.t, fmt.Sprint(what, " succeeds on ", m), func() error { return request(m) })
}

// verify requires every running member to serve reads and writes, which all but the leader forward.
func (u *upgrade) verify() {
	for _, m := range u.members {
		if m.running != nil {
			u.must("a read", u.plain.read, m)
			u.must("a write", u.plain.write, m)
			u.must("a repeated write", u.once.repeat, m)
			u.must("a write of a session", u.once.write, m)
		}
	}
}

// other returns the version that m does not run. Its raftctl must be able to operate m.
func (u *upgrade) other(m *member) version {
	if m.version == u.old {
		return u.new
	}
	return u.old
}

// under runs the step, again if need be, until m has led from its beginning to its end.
func (u *upgrade) under(m *member, step func()) {
	eventually(u.t, fmt.Sprint(m, " keeps the lead"), func() error {
		m.operate(u.other(m), "transfer", m.id)
		before := m.status()
		step()
		if after := m.status(); after.Role != "leader" || after.Term != before.Term {
			return fmt.Errorf("it was %+v, and is %+v", before, after)
		}
		return nil
	})
}

func (u *upgrade) lead(m *member) { u.under(m, u.verify) }

func (u *upgrade) restart(m *member, v version) {
	u.t.Logf("%v restarts as %s", m, v.name)
	m.shutDown()
	m.start(v)
	u.verify()
}

func (u *upgrade) crashLeader(m *member) {
	u.t.Logf("%v leads, and is killed", m)
	u.lead(m)
	m.kill()
	u.verify()
	m.start(m.version)
	u.verify()
}

func (u *upgrade) catchUpBySnapshot(m, leader *member) {
	u.t.Logf("%v installs a snapshot of %v", m, leader)
	// A status may be some milliseconds old, so the member may turn out to have had enough entries.
	eventually(u.t, fmt.Sprint(m, " has the leader's snapshot"), func() error {
		u.restartBehindTheLog(m, leader)
		if has, want := m.status().Snapshot, leader.status().Snapshot; has != want {
			return fmt.Errorf("it has %v, and the leader has %v", has, want)
		}
		return nil
	})
}

// restartBehindTheLog keeps a member down until the leader has compacted the entries that it lacks.
func (u *upgrade) restartBehindTheLog(m, leader *member) {
	u.under(leader, func() {
		m.kill()
		u.verify()
		needed := leader.status().Log.Last + 1
		eventually(u.t, "the leader compacts its log", func() error {
			u.verify()
			time.Sleep(u.idleBeforeSnapshot)
			leader.operate(u.other(leader), "snapshot")
			if leader.status().Log.First <= needed {
				return errors.New("it still has the entries that the follower needs")
			}
			return nil
		})
		m.start(m.version)
		u.must("a repeated write", u.once.repeat, m) // the result comes from the snapshot
		u.verify()
	})
}

func (u *upgrade) joinAndLeave(m *member, v version, leader *member) {
	u.lead(leader)
	m.start(v)
	u.t.Logf("%v joins under %v, and leaves", m, leader)
	leader.operate(v, "add", "--learner", m.id+"="+m.addr)
	u.verify()
	leader.operate(v, "promote", m.id)
	u.lead(m)
	u.lead(leader)
	leader.operate(v, "remove", "--yes", m.id)
	m.shutDown()
	u.verify()
}

func (u *upgrade) restoreBackup(from, leader *member) {
	u.t.Logf("%v restores a backup of %v", leader, from)
	u.lead(leader)
	file := filepath.Join(u.t.TempDir(), "backup")
	from.operate(u.other(from), "backup", file)
	undone := u.client("undone")
	undone.beginSession(leader)
	u.must("a write", undone.write, leader)

	leader.operate(u.other(leader), "restore", "--yes", file)
	for _, m := range u.members[:3] {
		u.must("a read", u.client("undone").read, m) // a new client expects 0
	}
	u.verify()
}
