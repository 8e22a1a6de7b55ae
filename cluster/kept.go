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

// A deletion or a restore does not wait for a retired process that is silent. If that process is only cut off, it may
// acknowledge writes after the group's name has gone to another group. The process can't tell afterwards whether the
// deletion has waited for it: even bridge.End may follow such writes in the log. So a retired process never erases its
// replica of a deleted group. It stops the replica, and reports it until an operator discards it.
//
// A marker file records each kept replica. Without the marker, the deleted group could run again and claim its name
// after the loss of the directory group.

// mustKeep reports whether this process stores a replica of the deleted group id that only an operator may erase. The
// directory group records a retirement before any deletion that relies on it, so the local copy is recent enough.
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

// markKept creates the marker file of a replica. The name is hexadecimal, because some file systems ignore case.
func (c *Cluster) markKept(id raft.GroupID) error {
	if err := os.MkdirAll(c.keptPath(), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(c.keptPath(), hex.EncodeToString([]byte(id))), nil, 0o600); err != nil {
		return err
	}
	return errors.Join(vfs.OS().SyncDir(c.keptPath()), vfs.OS().SyncDir(c.hostOpts.Dir))
}

// loadKept reads the marker files. A marker that outlasts its replica is harmless, because a retired process gets no
// new replicas.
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
