package apply

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// fakeStaged is a Staged in memory.
type fakeStaged struct {
	bytes.Buffer
	verify error // what Verify returns
	spoil  bool  // it reads otherwise than it was written
	closed bool
	fail   error  // of Write
	known  []byte // the sessions in the backup
	time   time.Time
}

func (s *fakeStaged) Write(p []byte) (int, error) {
	if s.fail != nil {
		return 0, s.fail
	}
	return s.Buffer.Write(p)
}

func (s *fakeStaged) ReadAt(p []byte, at int64) (int, error) {
	if s.spoil {
		return 0, io.EOF
	}
	return bytes.NewReader(s.Bytes()).ReadAt(p, at)
}

func (s *fakeStaged) Meta() raft.SnapshotMeta {
	return raft.SnapshotMeta{Time: s.time, Bytes: 7}
}

func (s *fakeStaged) Verify() error                          { return s.verify }
func (s *fakeStaged) Sessions() ([]byte, error)              { return s.known, nil }
func (s *fakeStaged) Files() []string                        { return nil }
func (s *fakeStaged) OpenFile(string) (io.ReadCloser, error) { return nil, errors.New("none") }
func (s *fakeStaged) Close() error                           { s.closed = true; return nil }

// restorer is a state machine that keeps what it was restored from.
type restorer struct {
	photographer
	restored []string
	time     time.Time // of the last one
}

func (r *restorer) Restore(s fsm.SnapshotReader) error {
	if _, ok := s.(photo); ok {
		return nil
	}
	b, err := io.ReadAll(s)
	r.time = s.Meta().Time
	r.restored = append(r.restored, fmt.Sprintf("%s at %v", b, s.Meta().Last))
	return errors.Join(err, r.err)
}

// log applies the chunks of backups.
type log struct {
	t       require.TestingT
	a       *Applier
	m       *restorer
	staged  []*fakeStaged
	next    raft.Index
	prepare func(*fakeStaged)
}

func newLog(t require.TestingT) *log {
	l := &log{t: t, m: &restorer{photographer: photographer{saver: &film{}}},
		prepare: func(*fakeStaged) {}}
	l.a = New(l.m, 0)
	l.a.Stage = func() (Staged, error) {
		l.staged = append(l.staged, &fakeStaged{})
		l.prepare(l.staged[len(l.staged)-1])
		return l.staged[len(l.staged)-1], nil
	}
	return l
}

// chunk applies chunk n of a restore of the text, with one byte in each, and returns the result.
func (l *log) chunk(id uint64, n int, text string) any {
	c := message.RestoreChunk{ID: id, Number: uint32(n), Data: []byte(text[n : n+1])}
	if n == len(text)-1 {
		c.Last, c.Bytes, c.Sum = true, uint64(len(text)), raft.Checksum([]byte(text))
	}
	return l.apply(c)
}

func (l *log) apply(c message.RestoreChunk) any {
	l.next++
	w := &outcome{}
	_ = l.a.Apply([]raft.Entry{{Term: 1, Index: l.next, Kind: raft.EntryRestore, Data: c.Encode()}},
		[]Waiter{w})
	require.Equal(l.t, 1, w.calls)
	if w.err != nil {
		return w.err
	}
	return w.value
}

func TestStage(t *testing.T) {
	l := newLog(t)
	require.Nil(t, l.chunk(1, 0, "abc"))
	_, err := l.a.Pin(true)
	var restoring *RestoringError
	require.ErrorAs(t, err, &restoring)
	require.Equal(t, RestoringError{ID: 1, First: 1, Newest: 1}, *restoring)
	require.ErrorIs(t, err, raft.ErrBusy)
	require.ErrorContains(t, err, "since entry 1")
	require.Nil(t, l.chunk(1, 0, "abc"), "again")
	require.Equal(t, ErrRestoreEnded, l.chunk(1, 2, "abc"), "ahead")
	require.Nil(t, l.chunk(1, 1, "abc"))
	require.Equal(t, ErrRestoreEnded, l.chunk(2, 1, "xyz"), "of another")
	require.Empty(t, l.m.restored)
	require.Nil(t, l.chunk(1, 2, "abc"))
	require.Equal(t, []string{"abc at 1/6"}, l.m.restored)
	require.Nil(t, l.chunk(1, 2, "abc"), "again")
	require.Len(t, l.m.restored, 1)
	require.Equal(t, ErrRestoreEnded, l.chunk(1, 1, "abc"), "after the end")
	_, err = l.a.Pin(true)
	require.NoError(t, err)
	require.True(t, l.staged[0].closed)

	// A member that has started from a snapshot taken since knows nothing of it.
	other := newLog(t)
	require.Equal(t, ErrRestoreEnded, other.chunk(1, 2, "abc"), "again, as above: nothing is restored")
	err, _ = other.apply(message.RestoreChunk{ID: 1, Last: true}).(error)
	require.ErrorIs(t, err, raft.ErrCorrupt, "the first one as the last: it could come again, too")
	require.Empty(t, other.m.restored)
	require.Empty(t, other.staged)
}

// The backup may have brought back a state with the members of long ago.
func TestConfigurationIsRepeatedAfterBackup(t *testing.T) {
	l := newLog(t)
	l.next = 1
	require.NoError(t, l.a.Apply([]raft.Entry{configuration(1, 1)}, []Waiter{nil}))
	require.Nil(t, l.chunk(1, 0, "ab"))
	require.Equal(t, []string{"conf 1"}, l.m.events)
	require.Nil(t, l.chunk(1, 1, "ab"))
	require.Len(t, l.m.restored, 1)
	require.Equal(t, []string{"conf 1", "conf 1"}, l.m.events)
}

func TestStageEnds(t *testing.T) {
	for name, end := range map[string]func(l *log){
		"by another": func(l *log) { require.Nil(t, l.chunk(2, 0, "x.")) },
		"on request": func(l *log) {
			require.Nil(t,
				l.apply(message.RestoreChunk{ID: 1, Abandon: true}))
		},
		"by snapshot": func(l *log) {
			l.next = 99
			require.NoError(t, l.a.Restore(photoAt(raft.LogID{Term: 1, Index: 99})))
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLog(t)
			require.Nil(t, l.chunk(1, 0, "ab"))
			require.Equal(t, ErrRestoreEnded, l.apply(message.RestoreChunk{ID: 3, Abandon: true}))
			end(l)
			require.True(t, l.staged[0].closed)
			restored := len(l.m.restored)
			require.Equal(t, ErrRestoreEnded, l.chunk(1, 1, "ab"))
			require.Len(t, l.m.restored, restored)
		})
	}
}

// If a backup is damaged, that is the result of its last entry, and the member continues. Any other
// error fails the member.
func TestStageRefuses(t *testing.T) {
	local := errors.New("boom")
	bad := func(err error) func(*fakeStaged) { return func(s *fakeStaged) { s.verify = err } }
	for name, test := range map[string]struct {
		prepare func(*fakeStaged)
		sum     uint32
		is      error
		final   bool
	}{
		"sum":     {sum: 1, is: raft.ErrCorrupt},
		"damaged": {prepare: bad(fmt.Errorf("it: %w", raft.ErrCorrupt)), is: raft.ErrCorrupt},
		"foreign": {prepare: bad(raft.ErrWrongCluster), is: raft.ErrWrongCluster},
		"disk":    {prepare: bad(local), is: local, final: true},
		"spoilt": {prepare: func(s *fakeStaged) { s.verify, s.spoil = raft.ErrCorrupt, true },
			final: true},
		"no space": {prepare: func(s *fakeStaged) { s.fail = local }, is: local, final: true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLog(t)
			if test.prepare != nil {
				l.prepare = test.prepare
			}
			first := message.RestoreChunk{ID: 1, Data: []byte("a")}
			c := message.RestoreChunk{ID: 1, Number: 1, Last: true, Bytes: 2, Data: []byte("b"),
				Sum: raft.Checksum([]byte("ab")) + test.sum}
			l.apply(first)
			err, _ := l.apply(c).(error)
			require.ErrorIs(t, err, cmpOr(test.is, raft.ErrCorrupt))
			require.Equal(t, test.final, errors.Is(err, raft.ErrFailed), "%v", err)
			require.Empty(t, l.m.restored)
			l.prepare = func(*fakeStaged) {}
			c.Sum = raft.Checksum([]byte("ab"))
			if !test.final {
				require.Nil(t, l.apply(first))
				require.Nil(t, l.apply(c))
				require.Len(t, l.m.restored, 1)
			}
		})
	}
	l := newLog(t)
	l.next++
	w := &outcome{}
	require.NoError(t, l.a.Apply([]raft.Entry{{Index: 1, Kind: raft.EntryRestore}}, []Waiter{w}))
	require.ErrorIs(t, w.value.(error), raft.ErrCorrupt)
	w = &outcome{}
	unknown := raft.Entry{Index: 2, Kind: raft.EntryRestore, Data: make([]byte, message.RestoreHead)}
	unknown.Data[12] = 0x80
	require.ErrorIs(t, newLog(t).a.Apply([]raft.Entry{{Index: 1, Kind: raft.EntryNoop}, unknown},
		[]Waiter{nil, w}), raft.ErrFormat, "another member may know it")
	l.m.err = local
	require.Nil(t, l.chunk(1, 0, "ab"))
	err, _ := l.chunk(1, 1, "ab").(error)
	require.ErrorIs(t, err, raft.ErrFailed)
	require.ErrorIs(t, err, local)
	l = newLog(t)
	l.a.Stage = nil
	err, _ = l.chunk(1, 0, "ab").(error)
	require.ErrorContains(t, err, "no store for backups")
}

func cmpOr(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

// In whatever order chunks of several restores arrive, and however often: a backup is restored as
// soon as each of its chunks came after the one before and no other restore began in between; and
// nothing else ever is.
func TestStageAnyOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := newLog(t)
		texts := map[uint64]string{1: "abcd", 2: "xyz"}
		var want []string
		id, next, done := uint64(0), 0, uint64(0)
		for range rapid.IntRange(1, 60).Draw(t, "pieces") {
			of := rapid.SampledFrom([]uint64{1, 1, 1, 2}).Draw(t, "id")
			n := rapid.IntRange(0, len(texts[of])-1).Draw(t, "n")
			if of == id && next < len(texts[of]) && rapid.Bool().Draw(t, "in turn") {
				n = next
			}
			l.chunk(of, n, texts[of])
			last := n == len(texts[of])-1
			switch {
			case last && of == done:
			case n == 0 && of != id:
				id, next = of, 1
			case of == id && n == next && last:
				want = append(want, fmt.Sprintf("%s at 1/%d", texts[of], l.next))
				id, done = 0, of
			case of == id && n == next:
				next++
			}
		}
		require.True(t, slices.Equal(want, l.m.restored), "%v, not %v", l.m.restored, want)
	})
}
