package compat

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// plainVersion builds testdata/service/plain.go. once is the file that passes the keys on, or ignores them.
func (s source) plainVersion(t *testing.T, name, once string) version {
	file := func(name string) string { return filepath.Join(testdata(t, "service"), name) }
	return version{name, s.compile(t, ".", "plain", file("service.go"), file("plain.go"), file(once)), s.build(t, "cmd/raftctl")}
}

// startMixedPlainGroup starts two members from this checkout, and a third from release 10, which has neither keys for
// plain state machines nor surveys.
func startMixedPlainGroup(t *testing.T) *upgrade {
	long(t)
	withArchive.skipIfOld(t)
	return startPlainGroupBeside(t, withArchive.source(t).plainVersion(t, "old", "once_ignored.go"), "once.go")
}

func startPlainGroupBeside(t *testing.T, old version, once string) *upgrade {
	u := &upgrade{t: t, old: old, new: checkout(t).plainVersion(t, "new", once), members: membersOf("", newProcesses(t, 3)...)}
	for i, v := range []version{u.new, u.new, u.old} {
		u.members[i].start(v)
	}
	u.begin()
	return u
}

// keySender returns a function that sends a new key and all earlier ones through the members that run one of the given
// versions. Each key has its own counter, which must stay at 1.
func (u *upgrade) keySender(through ...version) func(newKey string) {
	var keys []string
	return func(newKey string) {
		keys = append(keys, newKey)
		for _, key := range keys {
			counter := u.client(key)
			counter.least, counter.most = 1, 1
			for _, m := range u.members {
				if slices.Contains(through, m.version) && m.running != nil {
					var result string
					eventually(u.t, "a write with a key succeeds", func() (err error) {
						result, err = m.call("POST", "/keys/"+key)
						return err
					})
					require.Regexp(u.t, "^1 ", result, "key %s on %v", key, m)
				}
				if m.running != nil {
					u.must("a read", counter.read, m)
				}
			}
		}
	}
}

// TestLongKeysStored retries the keys of service.Once that are in each release's golden directories. Then the release
// takes them back. testdata/keys says what is in them.
func TestLongKeysStored(t *testing.T) {
	long(t)
	continueRounds(t, withOnce, "keys.tar.gz", func(t *testing.T, s source) stored {
		return stored(s.buildTestdata(t, ".", "keys"))
	})
}

// TestLongKeysInSessionsStored retries keys to which release 15 has given sessions, because a member was silent.
// testdata/sessionkeys says what is stored.
func TestLongKeysInSessionsStored(t *testing.T) {
	long(t)
	release15.continueRounds(t, "session-keys.tar.gz", func(t *testing.T, s source) stored {
		return stored(s.buildTestdata(t, ".", "sessionkeys"))
	})
}

// TestLongRequestsStored continues from each release's hashes of requests, remembered commit indexes and bbolt log. Then
// the release takes them back. testdata/requests says what is stored.
func TestLongRequestsStored(t *testing.T) {
	long(t)
	continueRounds(t, withRequests, "requests.tar.gz", func(t *testing.T, s source) stored {
		return stored(s.buildTestdata(t, ".", "requests"))
	})
}

// Each version forwards keys to the other, and reads the keys in the other's snapshots.
func TestLongUpgradeWithKeys(t *testing.T) {
	long(t)
	recentReleases(t, withOnce, func(t *testing.T, r release) {
		exchangeKeys(t, r, "once.go")
	})
}

// TestLongUpgradeWithRequests is TestLongUpgradeWithKeys for keys that have the hash of a request.
func TestLongUpgradeWithRequests(t *testing.T) {
	long(t)
	recentReleases(t, withRequests, func(t *testing.T, r release) {
		exchangeKeys(t, r, "once_by_request.go")
	})
}

func exchangeKeys(t *testing.T, r release, once string) {
	u := startPlainGroupBeside(t, r.source(t).plainVersion(t, "old", once), once)
	a, c := u.members[0], u.members[2]
	sendAll := u.keySender(u.old, u.new)
	u.under(c, func() { sendAll("old-leader") })
	u.catchUpBySnapshot(a, c)
	u.under(a, func() { sendAll("new-leader") })
	u.catchUpBySnapshot(c, a)
	sendAll("restored")
}

// Release 11 can't read the hash of a request, so no entry has one until its last member is upgraded.
func TestLongRequestsBesideARelease(t *testing.T) {
	long(t)
	withOnce.skipIfOld(t)
	u := startPlainGroupBeside(t, withOnce.source(t).plainVersion(t, "old", "once.go"), "once_by_request.go")
	a, b, c := u.members[0], u.members[1], u.members[2]
	sendAll := u.keySender(u.old, u.new)
	u.under(c, func() { sendAll("old-leader") })
	u.under(a, func() { sendAll("new-leader") })
	u.catchUpBySnapshot(c, a)
	sendAll("restored")

	u.restart(c, u.new)
	sendAll("upgraded")
	round := 0
	eventually(t, "the group compares requests", func() error {
		round++
		path := fmt.Sprint("/keys/compared", round)
		if _, err := a.call("POST", path); err != nil {
			return err
		}
		if _, err := b.call("POST", path+"?other"); err == nil || !strings.Contains(err.Error(), "requests differ") {
			return fmt.Errorf("another request with the key got %v", err)
		}
		return nil
	})
}

func TestLongKeysBesideARelease(t *testing.T) {
	u := startMixedPlainGroup(t)
	a, b, c := u.members[0], u.members[1], u.members[2]
	sendAll := u.keySender(u.new)
	u.under(c, func() { sendAll("old-leader") })
	u.under(a, func() { sendAll("new-leader") })
	c.kill()
	sendAll("old-member-down")
	c.start(u.old)
	u.catchUpBySnapshot(c, a)
	u.catchUpBySnapshot(a, c)
	u.restart(b, u.old)
	sendAll("rolled-back")
	u.restart(b, u.new)
	u.restart(c, u.new)
	sendAll("upgraded")
	u.catchUpBySnapshot(b, a)
	sendAll("restored")
}

func TestLongSlowLeaderBesideARelease(t *testing.T) {
	if !*allReleases {
		t.Skip("waits for verdicts in real time: use -all-releases")
	}
	u := startMixedPlainGroup(t)
	a, b, c := u.members[0], u.members[1], u.members[2]
	handedOver := func() bool { return strings.Contains(a.running.Log(), "has handed over to a faster one") }
	_, err := a.call("POST", "/slow")
	require.NoError(t, err)
	u.under(a, func() {
		// A verdict would take five seconds.
		for begun := time.Now(); time.Since(begun) < 12*time.Second; {
			u.verify()
		}
		require.False(t, handedOver())
	})

	u.restart(c, u.new)
	eventually(t, "the slow leader hands over once all are upgraded", func() error {
		u.verify()
		if a.status().Role != "leader" && !handedOver() {
			b.operate(u.new, "transfer", a.id)
		}
		if !handedOver() {
			return errors.New("it has logged no handover")
		}
		return nil
	})
	u.restart(c, u.old)
	u.lead(c)
}
