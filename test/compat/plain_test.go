package compat

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// plainVersion builds testdata/service/plain.go. once is the file that passes the keys on.
func (s source) plainVersion(t *testing.T, name, once string) version {
	file := func(name string) string { return filepath.Join(testdata(t, "service"), name) }
	return version{name, s.compile(t, ".", "plain", file("service.go"), file("plain.go"), file(once)), s.build(t, "cmd/raftctl")}
}

// keySender returns a function that sends a new key and all earlier ones through every member.
// Each key has its own counter, which must stay at 1.
func (u *upgrade) keySender() func(newKey string) {
	var keys []string
	return func(newKey string) {
		keys = append(keys, newKey)
		for _, key := range keys {
			counter := u.client(key)
			counter.least, counter.most = 1, 1
			for _, m := range u.members {
				var result string
				eventually(u.t, "a write with a key succeeds", func() (err error) {
					result, err = m.call("POST", "/keys/"+key)
					return err
				})
				require.Regexp(u.t, "^1 ", result, "key %s on %v", key, m)
				u.must("a read", counter.read, m)
			}
		}
	}
}

// TestLongKeysStored retries the keys of service.Once that are in each release's golden directories. Then the release
// takes them back. testdata/keys says what is in them.
func TestLongKeysStored(t *testing.T) {
	long(t)
	continueRounds(t, "keys.tar.gz", func(t *testing.T, s source) stored {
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
// the last release takes them back. testdata/requests says what is stored.
func TestLongRequestsStored(t *testing.T) {
	long(t)
	continueRounds(t, "requests.tar.gz", func(t *testing.T, s source) stored {
		return stored(s.buildTestdata(t, ".", "requests"))
	})
}

// Each version forwards keys to the other, and reads the keys in the other's snapshots.
func TestLongUpgradeWithKeys(t *testing.T) {
	long(t)
	exchangeKeys(t, "once.go")
}

// TestLongUpgradeWithRequests is TestLongUpgradeWithKeys for keys that have the hash of a request.
func TestLongUpgradeWithRequests(t *testing.T) {
	long(t)
	exchangeKeys(t, "once_by_request.go")
}

func exchangeKeys(t *testing.T, once string) {
	u := &upgrade{t: t, old: lastRelease.source(t).plainVersion(t, "old", once), new: checkout(t).plainVersion(t, "new", once),
		members: membersOf("", newProcesses(t, 3)...)}
	for i, v := range []version{u.new, u.new, u.old} {
		u.members[i].start(v)
	}
	u.begin()
	a, c := u.members[0], u.members[2]
	sendAll := u.keySender()
	u.under(c, func() { sendAll("old-leader") })
	u.catchUpBySnapshot(a, c)
	u.under(a, func() { sendAll("new-leader") })
	u.catchUpBySnapshot(c, a)
	sendAll("restored")
}
