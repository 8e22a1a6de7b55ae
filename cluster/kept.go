package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// A process that an operator has retired never erases its replica of a deleted group. It stops the replica, and reports
// it until an operator discards it.
//
// The reason is that deletions and restores don't wait for a retired process that is silent. If the process is only
// partitioned, it may go on acknowledging writes that no other group has. It can't tell afterwards whether that has
// happened, because even the group's shutdown entry (bridge.End) may follow such writes in the log.
//
// A marker file records each kept replica. Without the file, the deleted group could start again and take back its name
// if the directory group were lost.

// mustKeep reports whether the local replica of a deleted group must stay on disk until an operator erases it, which is
// the case on a retired process. The cached directory state is recent enough to decide: if the deletion skipped this
// process as retired, the retirement precedes the deletion in the directory group's log.
func (c *Cluster) mustKeep(id raft.GroupID) bool {
	retired := c.ownNotice() == notice.Retired
	c.dir.read(func(s *directory.State) { retired = retired || s.Retired(c.hostOpts.ID) })
	return (retired || c.isKept(id)) && slices.Contains(slices.Collect(c.host.Stored()), id)
}

func (c *Cluster) isKept(id raft.GroupID) bool {
	_, kept := c.replicas.kept.Load(id)
	return kept
}

// keep stops the replica of a deleted group permanently, and leaves its data on the disk.
func (c *Cluster) keep(id raft.GroupID) error {
	if _, known := c.replicas.kept.Swap(id, true); !known {
		c.log.Error("cluster: this process "+clusterhealth.KeptAdvice, "group", string(id))
	}
	err := c.markKept(id)
	if err != nil {
		err = fmt.Errorf("mark the replica as kept: %w", err)
	}
	ctx, cancel := context.WithTimeout(c.life, c.timeout)
	defer cancel()
	if n, runs := c.host.Group(id); runs && errors.Is(n.Stop(ctx), context.DeadlineExceeded) && err == nil {
		return node.ErrGroupInUse
	}
	return err
}

func (c *Cluster) keptPath() string { return filepath.Join(c.hostOpts.Dir, "kept") }

// markKept creates a file which records that the replica of a deleted group is kept on disk, and must not run. The file
// name is the group ID in hexadecimal, because some file systems ignore case.
func (c *Cluster) markKept(id raft.GroupID) error {
	if err := os.MkdirAll(c.keptPath(), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(c.keptPath(), hex.EncodeToString([]byte(id))), nil, 0o600); err != nil {
		return err
	}
	return errors.Join(vfs.OS().SyncDir(c.keptPath()), vfs.OS().SyncDir(c.hostOpts.Dir))
}

// loadKept reads the marker files that list the deleted groups whose replicas stay on disk. A marker that remains after
// its replica was erased is harmless: only retired processes have markers, and they get no new replicas.
func (c *Cluster) loadKept() error {
	markers, err := os.ReadDir(c.keptPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cluster: list the kept replicas of deleted groups: %w", err)
	}
	for _, marker := range markers {
		if id, err := hex.DecodeString(marker.Name()); err == nil {
			c.replicas.kept.Store(raft.GroupID(id), true)
		}
	}
	return nil
}

// Keeps implements [clusterhealth.Cluster].
func (c operated) Keeps(id raft.GroupID) bool { return c.isKept(id) }
