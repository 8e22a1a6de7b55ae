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

// An operator can retire a process, that is, take it out of service permanently. When a group is deleted, a retired
// process stops its replica, but keeps the data and reports it until an operator discards it.
//
// The data may be the only copy of acknowledged writes. Deletions and restores don't wait for an unreachable retired
// process, which may still be accepting writes behind a partition. The log can't rule that out, even if it ends with
// the group's shutdown entry (bridge.End).
//
// A marker file stops each kept replica from restarting and taking back its name if the cluster's directory is lost.

// mustKeep reports whether the local replica of a deleted group must stay on disk, because an operator has
// decommissioned this process. The local copy of the cluster's directory is recent enough to decide: if it shows the
// deletion, it also shows any earlier decommissioning.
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

// loadKept reads the marker files of the deleted groups whose replicas stay on disk. A stale marker is harmless: only
// decommissioned processes have markers, and they get no new replicas.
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
