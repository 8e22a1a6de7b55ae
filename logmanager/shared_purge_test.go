package logmanager_test

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// filesWith returns the files that hold bytes of a group's entries.
func (l *sharedLife) filesWith(id raft.GroupID) (found []string) {
	names, err := l.files.List("log")
	require.NoError(l.t, err)
	for _, name := range names {
		f, err := l.files.OpenRead(path.Join("log", name))
		require.NoError(l.t, err)
		size, err := f.Size()
		require.NoError(l.t, err)
		content := make([]byte, size)
		if size > 0 {
			_, err = f.ReadAt(content, 0)
		}
		require.NoError(l.t, errors.Join(err, f.Close()))
		if bytes.Contains(content, fmt.Appendf(nil, "<%s ", id)) {
			found = append(found, name)
		}
	}
	return found
}

// TestPurgeLeavesNoByteOfARemovedGroup: the group's entries are in live segments, in the spare, or
// behind the end of a reused segment, and the purge is interrupted at any point.
func TestPurgeLeavesNoByteOfARemovedGroup(t *testing.T) {
	inSpare := 0
	for seed := range uint64(100) {
		l, rng := newSharedLife(t, options()), source(seed)
		if seed%4 != 0 {
			l.files.UseDirectWrites(1024)
		}
		live := func(steps int, groups ...raft.GroupID) {
			for range steps {
				w := l.next(groups[rng.IntN(len(groups))], 50+rng.IntN(900))
				if rng.IntN(8) > 0 || seed%2 == 0 {
					w.Compact = w.Entries[0].Index
				}
				l.write(w)
				l.reclaim()
			}
		}
		l.write(l.next("idle", 10, 600))
		l.write(l.next("secret", 100))
		live(rng.IntN(40), "secret", "secret", "other")
		l.remove("secret", "")
		live(rng.IntN(3), "other")
		for _, name := range l.filesWith("secret") {
			if path.Ext(name) != ".seg" {
				inSpare++
			}
		}

		require.True(t, l.Purge())
		if seed%3 == 0 {
			l.files.StopAfter(rng.IntN(25))
			for more, err := true, error(nil); more && err == nil; {
				_, more, err = l.Reclaim()
				err = errors.Join(err, l.Prepare())
			}
			require.NoError(t, l.restart())
			l.Purge()
		}
		l.reclaim()
		require.Empty(t, l.filesWith("secret"), "seed %d", seed)
		l.check()

		require.NoError(t, l.restart())
		require.Empty(t, l.filesWith("secret"), "seed %d", seed)
		require.False(t, l.Purge(), "seed %d: a tombstone alone needs no purge", seed)
		l.check()
	}
	require.NotZero(t, inSpare)
}

func TestPurgeWaitsForRoom(t *testing.T) {
	l := newSharedLife(t, segmentsOf(64<<10))
	l.files.SetCapacity(256 << 10)
	l.write(l.next("idle", 10), l.next("secret", 10))
	l.remove("secret", "")
	l.reclaim()
	l.Purge()
	before := l.files.Count(vfs.OpWrite)
	l.step()
	require.Equal(t, before, l.files.Count(vfs.OpWrite))

	l.files.SetCapacity(4 << 20)
	require.NoError(t, l.Prepare())
	l.reclaim()
	require.Empty(t, l.filesWith("secret"))
	l.check()
}

// A disk that has returned wrong bytes once may return the right ones at the next start.
func TestPurgeDoesNotMakeDamageFinal(t *testing.T) {
	l := newSharedLife(t, options())
	l.write(l.next("hit", 10), l.next("secret", 10))
	l.write(l.next("hit", 10))
	l.remove("secret", "")
	at := l.damage("<hit 1>")
	require.NoError(t, l.restart())
	_, err := l.Load("hit")
	require.ErrorIs(t, err, raft.ErrCorrupt)
	l.Purge()
	l.reclaim()

	require.NoError(t, l.files.FlipBit("log/log-00000001.seg", at, 0))
	require.NoError(t, l.restart())
	require.True(t, l.Purge())
	l.reclaim()
	require.Empty(t, l.filesWith("secret"))
	l.check()
}
