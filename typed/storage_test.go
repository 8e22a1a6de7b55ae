package typed_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
)

// storage makes state machines without a member, either in memory or on disk.
type storage struct {
	t      *testing.T
	onDisk bool
}

func onBothStorages(t *testing.T, test func(*testing.T, storage)) {
	t.Run("memory", func(t *testing.T) { test(t, storage{t, false}) })
	t.Run("disk", func(t *testing.T) { test(t, storage{t, true}) })
}

func (s storage) machine(p program) fsm.StateMachine {
	if !s.onDisk {
		return p.NewMachine()
	}
	return must(openOn(s.t, &kvtest.Disk{}, p))
}

// restored returns a machine with the state of from. On disk, that machine has also lost its power and was restarted.
func (s storage) restored(p program, from fsm.StateMachine) fsm.StateMachine {
	if !s.onDisk {
		return restored(p.NewMachine(), from)
	}
	disk := &kvtest.Disk{}
	m := restored(must(openOn(s.t, disk, p)), from)
	return must(restartOn(s.t, disk, m, p))
}

func openOn(t *testing.T, disk *kvtest.Disk, p program) (fsm.StateMachine, error) {
	m := p.NewMachine()
	t.Cleanup(func() { require.NoError(t, bridge.MachineOf(m).CloseState()) })
	return m, bridge.MachineOf(m).OpenState(context.Background(), disk, kv.Options{Logger: slog.New(slog.DiscardHandler)})
}

// restartOn makes the state of m durable, cuts the power, and opens the disk with the given program.
func restartOn(t *testing.T, disk *kvtest.Disk, m fsm.StateMachine, p program) (fsm.StateMachine, error) {
	written(bridge.MachineOf(m).Durable().Checkpoint())
	disk.CutPower(func(int) int { return 0 })
	require.NoError(t, bridge.MachineOf(m).CloseState())
	return openOn(t, disk, p)
}
