package logmanager_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// damage flips a bit of a text in the first segment, and returns its offset.
func (l *sharedLife) damage(text string) int64 {
	const name = "log/log-00000001.seg"
	f, err := l.files.Open(name)
	require.NoError(l.t, err)
	data := make([]byte, l.options.FirstSegmentBytes)
	_, err = f.ReadAt(data, 0)
	require.NoError(l.t, errors.Join(err, f.Close()))
	at := int64(bytes.Index(data, []byte(text)))
	require.NoError(l.t, l.files.FlipBit(name, at, 0))
	return at
}

func TestDamageCostsOneGroup(t *testing.T) {
	for _, later := range []int{0, 5} { // in the last segment, and in an older one
		l := newSharedLife(t, options())
		l.write(l.next("hit", 10), l.next("spared", 10))
		l.write(l.next("hit", 10), l.next("spared", 10))
		l.churn(later, 1000)
		l.damage("<hit 1>")
		delete(l.model.groups, "hit")
		for _, writes := range []int{0, 30, 0} { // also when the damaged segment is gone
			require.NoError(t, l.restart())
			_, err := l.Load("hit")
			require.ErrorIs(t, err, raft.ErrCorrupt)
			require.Contains(t, l.Groups(), raft.GroupID("hit"))
			require.Empty(t, l.Admit([]logmanager.Write{{Group: "hit", HardState: hard(9, "")}},
				func(_ *logmanager.Write, err error) { require.ErrorIs(t, err, raft.ErrCorrupt) }))
			l.check()
			l.write(logmanager.Write{Group: "spared", Compact: 2})
			l.churn(writes, 1000)
			l.reclaim()
		}
		require.Equal(t, 1, l.Usage().Segments)
		l.remove("hit", "")
		l.write(l.next("hit", 50))
		require.NoError(t, l.restart())
		l.check()
	}
}

func TestDamageToObsoleteEntriesLosesNothing(t *testing.T) {
	for name, cure := range map[string]func(l *sharedLife){
		"compacted": func(l *sharedLife) {
			l.write(logmanager.Write{Group: "hit", Compact: 1})
			l.churn(5, 1000)
		},
		"covered": func(l *sharedLife) {
			l.options.Covered = func(raft.GroupID) raft.Index { return 1 }
			l.model.group("hit").compact = 1
		},
		"reset": func(l *sharedLife) {
			l.write(logmanager.Write{Group: "hit", Reset: raft.LogID{Term: 1, Index: 9}})
		},
		"moved":   func(l *sharedLife) { l.step() },
		"removed": func(l *sharedLife) { l.remove("hit", "") },
	} {
		t.Run(name, func(t *testing.T) {
			l := newSharedLife(t, options())
			l.write(l.next("hit", 10))
			l.churn(20, 1000)
			l.write(l.next("hit", 10))
			cure(l)
			l.damage("<hit 1>")
			require.NoError(t, l.restart())
			l.check()
		})
	}
}

func TestMoveFindsDamage(t *testing.T) {
	l := newSharedLife(t, options())
	l.write(l.next("hit", 10), l.next("spared", 10))
	l.churn(20, 1000)
	l.damage("<hit 1>")
	require.Equal(t, []raft.GroupID{"hit"}, l.reclaim())
	l.write(logmanager.Write{Group: "hit", Compact: 1})
	require.Empty(t, l.reclaim())
	require.NoError(t, l.restart())
	l.check()
}

// TestDamageAnywhereInASharedLog: the directory is refused, or at most one group is; nothing is
// ever wrong.
func TestDamageAnywhereInASharedLog(t *testing.T) {
	l := goldenLife(t)
	sound, whole := l.files, l.model
	refused, isolated := 0, 0
	for _, name := range l.segmentNames() {
		for at := int64(500); at < 2048; at += 23 {
			l.files, l.model = sound.Clone(), whole.clone()
			require.NoError(t, l.files.FlipBit("log/"+name, at, uint(at%8)))
			if err := l.restart(); err != nil {
				require.ErrorIs(t, err, raft.ErrCorrupt)
				require.ErrorContains(t, err, name)
				refused++
				continue
			}
			for _, id := range l.Groups() {
				if _, err := l.Load(id); err != nil {
					delete(l.model.groups, id)
					isolated++
					break
				}
			}
			l.check()
		}
	}
	require.Positive(t, refused)
	require.Positive(t, isolated)
}
