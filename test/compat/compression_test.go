package compat

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestLongCompressionBesideARelease sends entries and snapshots between a member that compresses and one of release 7,
// which can't, and then between two members that compress.
func TestLongCompressionBesideARelease(t *testing.T) {
	long(t)
	withWitnesses.skipIfOld(t)
	t.Run("grpc", func(t *testing.T) {
		old, current := buildVersions(t, withWitnesses, "member")
		dir := testdata(t, "service")
		current.service = checkout(t).compile(t, ".", "member-compression",
			filepath.Join(dir, "service.go"), filepath.Join(dir, "compression.go"))
		u := &upgrade{t: t, old: old, new: current, members: membersOf("", newProcesses(t, 3)...)}
		for _, m := range u.members {
			m.start(old)
		}
		u.begin()
		u.rollOutCompression()
	})
	t.Run("tcp", func(t *testing.T) {
		g := startTypedGroup(t, withWitnesses.source(t).typedVersion(t, "old", "options"), checkout(t).typedVersion(t, "new", "options"))
		g.rollOutCompression("--compress-raft")
	})
}

// rollOutCompression upgrades two members with the given flags, and takes the second one back.
func (u *upgrade) rollOutCompression(flags ...string) {
	a, b := u.members[0], u.members[1]
	// The long name of the counter makes each command worth compressing.
	endLoad := u.load(strings.Repeat("load", 100), u.members)
	a.args = append(a.args, flags...)
	u.restart(a, u.new)
	u.catchUpBySnapshot(a, b)
	u.catchUpBySnapshot(b, a)

	oldArgs := b.args
	b.args = append(b.args, flags...)
	u.restart(b, u.new)
	u.catchUpBySnapshot(b, a)

	b.args = oldArgs
	u.restart(b, u.old)
	endLoad()
	u.verify()
}
