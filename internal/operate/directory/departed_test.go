package directory

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

func (d tester) rejoin(id raft.PeerID) notice.State {
	d.do(Command{Join: &Join{Process{ID: id, State: notice.Active}, MaxProcesses}})
	p, _ := d.Process(id)
	return p.State
}

func TestDrainOutlastsTheRecord(t *testing.T) {
	for _, state := range []notice.State{notice.Active, notice.Drained, notice.Retired} {
		d := newTester(t)
		d.do(Command{SetState: &SetState{"a", state}})
		d.do(Command{Forget: "a"})
		d.do(Command{Forget: "a"})
		restored, err := DecodeState(d.Image().Encode())
		require.NoError(t, err)
		d.State = restored
		require.Equal(t, state, d.rejoin("a"))
		require.Empty(t, d.departed)
	}
}

func TestOldestDrainIsForgotten(t *testing.T) {
	d := newTester(t)
	for i := range maxDeparted + 1 {
		id := raft.PeerID(fmt.Sprint("p", i))
		d.rejoin(id)
		d.do(Command{SetState: &SetState{id, notice.Drained}})
		d.do(Command{Forget: id})
	}
	require.Equal(t, notice.Active, d.rejoin("p0"))
	require.Equal(t, notice.Drained, d.rejoin("p1"))
}

func TestDrainedProcessCannotEnlist(t *testing.T) {
	d := newTester(t)
	d.do(Command{Adopt: &Adopt{Name: "g", ID: "g", Replicas: ids{"a"}, Voters: 1, Conf: 1, Limit: 1}})
	d.do(Command{SetState: &SetState{"d", notice.Drained}})
	require.ErrorIs(t, d.try(Command{Enlist: &Replica{"g", "d"}}), ErrDrained)
	require.Empty(t, d.record("g").Joining)
}
