//go:build go1.27

package raft

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	upstream "github.com/jraft-go/jraft/contrib/hashicorp/upstream"

	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// maxBackupIndex is the highest index to which a log can skip. It must equal raftlog.MaxSkipIndex, which is internal.
const maxBackupIndex = 1 << 61

// Restore replaces the state of the group with a snapshot. Only the leader accepts the call. The timeout bounds only
// the wait before the restore begins. Restore is aborted if the member loses leadership; after [ErrLeadershipLost] the
// state may have been replaced.
//
// Commands that are passed to [Raft.Apply] meanwhile wait, and are applied to the restored state. Commands that are
// passed to [Raft.Node] don't wait, and may be lost with the old state. A [Raft.Barrier] waits for the commands before it.
// Calls from within the reader's own methods don't wait, so they act on the old state. As under hashicorp/raft, the reader
// must not wait for another goroutine's Apply or Barrier.
//
// Later entries must get higher indexes than meta.Index, so a shorter log is first padded up to that index. If it lacks
// more than 100,000 entries, it skips them: the leader takes a snapshot of the present state, which the other members restore.
// The group can't replace its leader until a majority has done so.
//
// This member first checks that its own state machine can load the snapshot. It then replicates the snapshot as a
// series of log entries; see node.Node.Restore. hashicorp/raft can't apply such entries, so a member can't switch back
// to that library while they are in its log. Each member therefore takes a snapshot at once, and compacts them.
func (r *Raft) Restore(meta *SnapshotMeta, reader io.Reader, timeout time.Duration) error {
	metrics.count("restore")
	defer metrics.since(time.Now(), "restoreUserSnapshot")
	if meta.Version < SnapshotVersionMin || meta.Version > SnapshotVersionMax {
		return fmt.Errorf("raft: restore: %w: snapshot version %d", jraft.ErrFormat, meta.Version)
	}
	if meta.Index > maxBackupIndex {
		return fmt.Errorf("raft: restore: %w: no log reaches the snapshot's Index %d; nothing was changed", jraft.ErrCorrupt, meta.Index)
	}
	s, err := r.leading()
	if err != nil {
		return err
	}
	ctx, cancel := r.leadershipContext(s, 0)
	defer cancel()
	release := r.held.hold(r.send)
	defer release()
	// The FSM or the reader may block for long after a loss of leadership or a shutdown. The commands must not wait for them.
	context.AfterFunc(ctx, release)
	// This barrier overtakes the commands that wait for the restore.
	if err := r.send(newCommand(&Log{Type: LogBarrier}, timeout)).Error(); err != nil {
		return err
	}
	term := s.Term
	if s, err = r.leading(); err != nil {
		return err
	} else if s.Term != term {
		return ErrNotLeader
	}
	last := jraft.LogID{Term: s.Term, Index: max(s.Last, jraft.Index(meta.Index))}
	dir, ours, err := r.snapshots.copyToScratch(
		jraft.SnapshotMeta{Last: last, State: last.Index, Configuration: s.Configuration}, reader)
	if err != nil {
		return fmt.Errorf("raft: restore: %w; nothing was changed", err)
	}
	if ours.Bytes != meta.Size {
		dir.remove()
		return fmt.Errorf("raft: restore: the snapshot has %d bytes, but its Size is %d; nothing was "+
			"changed", ours.Bytes, meta.Size)
	}
	backup, w := io.Pipe()
	exported := async(func() error {
		// The node makes its own copy, so free this one before the backup is tried and sent.
		defer dir.remove()
		return w.CloseWithError(dir.Export(w, last))
	})
	err = r.Node().Restore(ctx, backup)
	// Close the pipe, and wait for the goroutine that writes to it. Neither call can fail.
	_, _ = backup.Close(), exported.Error()
	release()
	if err == nil {
		r.awaitFollowers(ctx, r.Node().Status().Applied)
	}
	return r.theirError(err)
}

// awaitFollowers waits until a majority of the voters has applied the entry at index. Restore of hashicorp/raft gives
// the same guarantee. awaitFollowers waits for the other members too, but only for HeartbeatTimeout.
func (r *Raft) awaitFollowers(ctx context.Context, index jraft.Index) {
	for limit := time.Now().Add(r.config.Load().HeartbeatTimeout); ctx.Err() == nil; pause(ctx) {
		s, voters, all := r.Node().Status(), 1, true
		for _, p := range s.Peers {
			// A peer that does not report its applied index has Applied 0. For such a peer, it is enough that it has
			// stored the entry.
			switch has := p.Applied >= index || (p.Applied == 0 && p.Match >= index); {
			case !has:
				all = false
			case s.Configuration.IsVoter(p.ID):
				voters++
			}
		}
		if all || (2*voters > len(s.Configuration.Voters) && time.Now().After(limit)) {
			return
		}
	}
}

// RecoverCluster forces a configuration on a stopped member of a group that has lost its quorum. It calls the function
// of the same name in hashicorp/raft. That function would skip the entries that [Raft.Restore] appends, so
// RecoverCluster fails if the log has such entries and no snapshot covers them.
func RecoverCluster(conf *Config, fsm FSM, logs LogStore, stable StableStore, snaps SnapshotStore,
	trans Transport, configuration Configuration,
) error {
	if _, err := ourConfiguration(1, configuration); err != nil {
		return err
	}
	logs = withoutRestores{logs}
	return upstream.RecoverCluster(conf, fsm, logs, stable, snaps, trans, configuration)
}

type withoutRestores struct{ LogStore }

func (s withoutRestores) GetLog(index uint64, l *Log) error {
	err := s.LogStore.GetLog(index, l)
	if err == nil && l.Type == logRestore {
		return errors.New("the entry belongs to a restore; recover from the snapshot that was being restored")
	}
	return err
}

func (s *snapshotStore) Export(w io.Writer, last jraft.LogID) error {
	meta := s.current()
	if meta.Last != last {
		return fmt.Errorf("%w: %v", snapshot.ErrGone, last)
	}
	opened, content, err := s.open(meta)
	if err != nil {
		return err
	}
	if opened.Index > uint64(last.Index) {
		meta.Last, meta.State = lastOf(opened), jraft.Index(opened.Index)
	}
	dir, _, err := s.copyToScratch(meta, content)
	_ = content.Close() // a read-only stream loses nothing if Close fails
	if err != nil {
		return err
	}
	defer dir.remove()
	return dir.Export(w, meta.Last)
}

// rewind makes the member start from an older snapshot if the process may have stopped in the middle of a
// [Raft.Restore].
//
// Restore replicates a backup as a series of log entries, and a member needs the whole series to load the backup. Some
// SnapshotStores report the FSM's current state as their newest snapshot, so that snapshot may end in the middle of the
// series. The member then starts from the last snapshot before the series, whose metadata was saved in the StableStore.
// Entries that the FSM has already applied are not applied again.
func (s *snapshotStore) rewind(logs *logStore) error {
	raw, err := optional(s.stable.Get([]byte(keyRestore)))
	var n snapshotNote
	// If no backup was ever restored, the key is missing and Unmarshal fails. There is then nothing to do.
	if err != nil || json.Unmarshal(raw, &n) != nil {
		return err
	}
	if first, _, err := logs.bounds(); err != nil || first > uint64(n.Index)+1 {
		// The log has been compacted past the point where the last Raft.Restore began. So that restore has ended, and
		// the member can start from its newest snapshot.
		return err
	}
	parts := false
	for i := n.Index + 1; i <= s.newest.Last.Index; i++ {
		e, err := logs.entry(i)
		if errors.Is(err, ErrLogNotFound) {
			// The log does not reach the newest snapshot, so a leader must have sent that snapshot. The member can
			// safely start from it, and needs no older one.
			return nil
		} else if err != nil {
			return err
		}
		if i == s.newest.Last.Index && e.ID() != s.newest.Last {
			// The log has a different term at the newest snapshot's last index, so a leader must have sent that
			// snapshot. The member can safely start from it, and needs no older one.
			return nil
		}
		parts = parts || e.Kind == jraft.EntryRestore
	}
	if !parts {
		return nil
	}
	last := jraft.LogID{Term: n.Term, Index: n.Index}
	s.newest = jraft.SnapshotMeta{Last: last, State: n.Index, Time: n.Time}
	if n.Index > 0 {
		s.newest.Configuration, err = jraft.DecodeConfiguration(n.Configured, n.Configuration)
	}
	return err
}

func (s *snapshotStore) Stage() (snapshot.Staged, error) {
	backup, err := s.stage()
	if err != nil {
		return nil, retryAsDiskFull("prepare a temporary copy of the backup", err)
	}
	return backup, nil
}

// retryAsDiskFull makes the node repeat a step of a restore. The node does that after ErrDiskFull, whereas any other error
// would end the process. A store's errors have no common type, and a follower of hashicorp/raft survives a restore with a
// failing SnapshotStore. So every error counts as a full disk.
func retryAsDiskFull(step string, err error) error {
	return fmt.Errorf("%s: %w (treated as: %w)", step, err, jraft.ErrDiskFull)
}

func (s *snapshotStore) stage() (snapshot.Staged, error) {
	note, err := json.Marshal(noteOf(s.current()))
	if err == nil {
		err = s.stable.Set([]byte(keyRestore), note)
	}
	if err != nil {
		return nil, err
	}
	dir, err := s.newScratch()
	if err != nil {
		return nil, err
	}
	backup, err := dir.Stage()
	if err != nil {
		dir.remove()
		return nil, err
	}
	return staged{backup, dir, s}, nil
}

type staged struct {
	snapshot.Staged
	dir   scratch
	store *snapshotStore
}

func (s staged) Verify() error {
	if err := s.Staged.Verify(); err != nil {
		return err
	}
	sessions, err := s.Sessions()
	if len(sessions)+len(s.Files()) > 0 {
		return errOnlyStream
	}
	return err
}

// Pace passes the function on to the backup of package snapshot. The node repeats a failed restore only if the backup has
// this method, which shows that Verify rewinds the backup.
func (s staged) Pace(read func(bytes int) error) {
	s.store.reportRead.Store(&read)
	if p, ok := s.Staged.(interface{ Pace(func(int) error) }); ok {
		p.Pace(read)
	}
}

func (s staged) Close() error {
	defer s.dir.remove()
	return s.Staged.Close()
}
