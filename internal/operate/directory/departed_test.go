package directory

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

func (d tester) rejoin(id raft.PeerID) notice.State {
	d.do(Command{Join: &Join{Process: Process{ID: id, State: notice.Active}, Limit: MaxProcesses}})
	p, _ := d.Process(id)
	return p.State
}

func TestDrainOutlastsTheRecordOfItsProcess(t *testing.T) {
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

func TestOnlyAnEmptyDiskMakesANewProcess(t *testing.T) {
	for _, forgotten := range []bool{false, true} {
		d := newTester(t)
		join := func(run uint64, empty bool) Process {
			d.do(Command{Join: &Join{Process: Process{ID: "a", Run: run}, Limit: 5, Empty: empty}})
			p, _ := d.Process("a")
			return p
		}
		d.do(Command{NoLeaders: "a"})
		d.do(Command{SetState: &SetState{"a", notice.Retired}})
		require.Equal(t, Process{ID: "a", Run: 1, State: notice.Retired, NoLeaders: true}, join(1, false))
		if forgotten {
			d.do(Command{Forget: "a"})
		}
		require.Equal(t, Process{ID: "a", Run: 2, State: notice.Active}, join(2, true))

		d.do(Command{SetState: &SetState{"a", notice.Drained}})
		require.Equal(t, notice.Drained, join(2, true).State, "the command may be repeated")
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
