package checkpoint

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/btree"
)

// checkpoint is one checkpoint. It is the fsm.Saver of a snapshot that has only metadata.
type checkpoint struct {
	head  Head
	begun time.Time
	// trees is nil once [Writer.end] has dealt with the checkpoint.
	trees *btree.Checkpoint

	// The remaining fields may be read once done is closed.
	done chan struct{}
	// err is nil if the checkpoint is durable.
	err error
	// written is true if the store has the changes of the Maps.
	written bool
	// restBytes is the size of all that is not in a Map.
	restBytes int
}

func (c *checkpoint) isRunning() bool {
	select {
	case <-c.done:
		return false
	default:
		return true
	}
}

// Save implements [fsm.Saver]. It only waits until the checkpoint is durable.
func (c *checkpoint) Save(ctx context.Context, _ fsm.SnapshotWriter) error {
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Release implements [fsm.Saver].
func (*checkpoint) Release() {}

func (c *checkpoint) write(trees *btree.Checkpoint, rest fsm.Saver, floor raft.Index) (err error) {
	if c.head.Applied < floor {
		trees.Spill()
		c.written = true
		return fmt.Errorf("%w: the disk still has the state up to entry %d, which this program can't use, and this member "+
			"has applied only entry %d", raft.ErrBusy, floor, c.head.Applied)
	}
	c.restBytes, err = trees.Commit(c.head.encode(), func(w io.Writer) error {
		return rest.Save(context.Background(), streamOnly{w})
	})
	c.written = err == nil
	return err
}

// streamOnly is a fsm.SnapshotWriter for a state that adds no files.
type streamOnly struct{ io.Writer }

// AddFile implements [fsm.SnapshotWriter].
func (streamOnly) AddFile(name, _ string) error {
	return fmt.Errorf("typed: a checkpoint can't have the file %s", name)
}
