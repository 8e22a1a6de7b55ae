package node

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
)

// timedLogDisk is a disk on which a sync of the log takes the given time. Snapshots take none.
type timedLogDisk struct {
	vfs.FS
	syncTime func() time.Duration
}

func (d timedLogDisk) Create(name string) (vfs.File, error) { return d.open(name, d.FS.Create) }
func (d timedLogDisk) Open(name string) (vfs.File, error)   { return d.open(name, d.FS.Open) }

func (d timedLogDisk) open(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f, err := open(name)
	if err != nil || !strings.HasPrefix(name, "data/log/") {
		return f, err
	}
	return timedLogFile{f, d.syncTime}, nil
}

type timedLogFile struct {
	vfs.File
	syncTime func() time.Duration
}

func (f timedLogFile) SyncData() error {
	time.Sleep(f.syncTime())
	return f.File.SyncData()
}

// ballasted is an abacus whose snapshot has 17 MiB, which take a quarter of a second at the first pace.
type ballasted struct{ abacus }

func (*ballasted) Snapshot() (fsm.Saver, error) { return fsm.Bytes(make([]byte, 17<<20)), nil }

func TestSaveOfAHostIsPacedOnlyWhileAnotherGroupWrites(t *testing.T) {
	slow.Test(t)
	const paced = 200 * time.Millisecond
	stall := make(chan time.Duration, 1)
	syncTime := func() time.Duration {
		select {
		case d := <-stall:
			return d
		default:
			return time.Millisecond
		}
	}
	inRack(t, 1, func(t *testing.T, r *rack) {
		b := r.boxes[0]
		r.found("writes")
		o := r.member("saves", BootstrapIfEmpty)
		o.StateMachine = &ballasted{}
		saves, err := b.Start(o)
		require.NoError(t, err)
		// timeSave times a save that begins after steady writes, while the other group calls beside.
		timeSave := func(beside func(saving context.Context)) time.Duration {
			b.add("saves")
			for range 200 {
				b.add("writes")
			}
			saving, saved := context.WithCancel(t.Context())
			ended, begun := make(chan struct{}), time.Now()
			go func() { beside(saving); close(ended) }()
			defer func() { saved(); <-ended }()
			_, err := saves.Snapshot(r.within(time.Minute))
			require.NoError(t, err)
			return time.Since(begun)
		}

		require.Less(t, timeSave(func(context.Context) {}), 30*time.Millisecond, "the writes have stopped")
		require.Greater(t, timeSave(func(saving context.Context) {
			for saving.Err() == nil {
				b.add("writes")
			}
		}), paced, "the writes go on")
		require.Greater(t, timeSave(func(context.Context) {
			stall <- 400 * time.Millisecond
			b.add("writes")
		}), paced/2, "one write is slow")
	}, func(b *box) { b.files = timedLogDisk{b.disk, syncTime} })
}
