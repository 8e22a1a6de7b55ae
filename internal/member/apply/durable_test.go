package apply

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// database is a state machine that keeps its state itself.
type database struct {
	last    raft.Index
	applied []raft.Index
	says    func() (raft.Index, error) // if set, what Applied returns
	pins    int
}

func (d *database) Apply(e raft.Entry) any {
	d.last = e.Index
	d.applied = append(d.applied, e.Index)
	return nil
}

func (d *database) Snapshot() (fsm.Saver, error) {
	d.pins++
	return fsm.Bytes("state"), nil
}

func (d *database) Restore(r fsm.SnapshotReader) error {
	d.last = r.Meta().Last.Index
	return nil
}

func (d *database) Applied() (raft.Index, error) {
	if d.says != nil {
		return d.says()
	}
	return d.last, nil
}

func commands(lo, hi raft.Index) (out []raft.Entry, waiters []Waiter) {
	for i := lo; i <= hi; i++ {
		out = append(out, raft.Entry{Term: 1, Index: i, Kind: raft.EntryCommand, Data: []byte("x")})
	}
	return out, make([]Waiter, len(out))
}

func TestWhatTheStateMachineKeepsIsNotAppliedAgain(t *testing.T) {
	m := &database{last: 5}
	a := New(m, 0)
	i, err := a.Begin()
	require.NoError(t, err)
	require.Equal(t, raft.Index(5), i)
	require.False(t, a.Lacks(raft.SnapshotMeta{Mark: true, State: 5}))
	require.True(t, a.Lacks(raft.SnapshotMeta{Mark: true, State: 6}))
	_, err = a.Pin(true)
	require.ErrorIs(t, err, ErrCatchingUp, "there is a state, although nothing was applied")
	require.NoError(t, a.Apply(commands(1, 4)))
	_, err = a.Pin(true)
	require.ErrorIs(t, err, ErrCatchingUp, "the state is that of entry 5 already")
	require.ErrorIs(t, err, raft.ErrBusy, "a backup can be taken soon")
	require.NoError(t, a.Apply(commands(5, 8)))
	require.Equal(t, []raft.Index{6, 7, 8}, m.applied)

	cut, err := a.Pin(false)
	require.NoError(t, err)
	require.True(t, cut.Mark)
	require.Zero(t, m.pins)
	require.Equal(t, raft.Index(8), cut.State)
	cut, err = a.Pin(true)
	require.NoError(t, err)
	require.False(t, cut.Mark)
	require.Equal(t, fsm.Bytes("state"), cut.Saver)
}

// The log may be compacted up to a mark. So there is none unless the state machine has everything.
func TestNoMetadataOnlySnapshotUnlessTheStateIsDurable(t *testing.T) {
	m := &database{}
	a := New(m, 0)
	_, err := a.Begin()
	require.NoError(t, err)
	require.NoError(t, a.Apply(commands(1, 8)))
	for _, says := range []raft.Index{7, 9} {
		m.says = func() (raft.Index, error) { return says, nil }
		_, err = a.Pin(false)
		require.ErrorContains(t, err, "store the index of each entry")
	}
	full := errors.New("disk full")
	m.says = func() (raft.Index, error) { return 8, full }
	_, err = a.Pin(false)
	require.ErrorIs(t, err, full)
	m.says = func() (raft.Index, error) { panic("bug") }
	_, err = a.Pin(false)
	require.ErrorIs(t, err, raft.ErrFailed)
}
