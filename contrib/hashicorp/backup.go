//go:build go1.26

package raft

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	upstream "github.com/jraft-go/jraft/contrib/hashicorp/upstream"

	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// maxIndexGap limits how many barrier entries [Raft.Restore] appends to reach the index of a snapshot.
const maxIndexGap = 10_000_000

// Restore replaces the state of the group with a snapshot. Only the leader accepts it. To give later entries higher
// indexes than meta.Index, Restore fills the log with barrier entries up to that index. It fails if more than ten
// million barriers are needed. The timeout bounds only the wait before the restore begins. Restore is aborted if the
// member loses leadership; after [ErrLeadershipLost] the state may have been replaced.
//
// The state machine of this member first does a trial restore. The snapshot is then replicated through the log; see
// node.Node.Restore. hashicorp/raft can't apply those entries, so a member can't switch back to it until they are
// compacted. Each member compacts them immediately, by taking a snapshot of its own.
func (r *Raft) Restore(meta *SnapshotMeta, reader io.Reader, timeout time.Duration) error {
	metrics.count("restore")
	defer metrics.since(time.Now(), "restoreUserSnapshot")
	if meta.Version < SnapshotVersionMin || meta.Version > SnapshotVersionMax {
		return fmt.Errorf("raft: restore: %w: snapshot version %d", jraft.ErrFormat, meta.Version)
	}
	if err := r.Barrier(timeout).Error(); err != nil {
		return err
	}
	s, err := r.leading()
	if err != nil {
		return err
	}
	ctx, cancel := r.leadershipContext(s, 0)
	defer cancel()
	gap := meta.Index - min(meta.Index, uint64(s.Last))
	if gap > maxIndexGap {
		return fmt.Errorf("raft: restore: the snapshot is %d entries ahead of the log, the limit is %d; "+
			"nothing was changed. Put it into the SnapshotStore of a new member and use RecoverCluster, "+
			"or pass Index 0 if the state does not depend on indexes", gap, maxIndexGap)
	}
	last := jraft.LogID{Term: s.Term, Index: s.Last}
	dir, ours, err := r.snapshots.copyToScratch(
		jraft.SnapshotMeta{Last: last, State: last.Index, Configuration: s.Configuration}, reader)
	if err != nil {
		return fmt.Errorf("raft: restore: %w; nothing was changed", err)
	}
	defer dir.remove()
	if ours.Bytes != meta.Size {
		return fmt.Errorf("raft: restore: the snapshot has %d bytes, but its Size is %d; nothing was "+
			"changed", ours.Bytes, meta.Size)
	}
	if err := r.fillLog(meta.Index); err != nil {
		return err
	}
	backup, w := io.Pipe()
	exported := async(func() error { return w.CloseWithError(dir.Export(w, last)) })
	err = r.Node().Restore(ctx, backup)
	_, _ = backup.Close(), exported.Error() // pipes close without errors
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
			// Applied is 0 if the peer does not report it.
			switch has := p.Applied >= index || p.Applied == 0 && p.Match >= index; {
			case !has:
				all = false
			case s.Configuration.IsVoter(p.ID):
				voters++
			}
		}
		if all || 2*voters > len(s.Configuration.Voters) && time.Now().After(limit) {
			return
		}
	}
}

// fillLog appends barriers until the log reaches an index.
func (r *Raft) fillLog(index uint64) (err error) {
	for last := r.LastIndex(); last < index && err == nil; last = r.LastIndex() {
		for range min(index-last, 10_000) - 1 {
			r.Barrier(0)
		}
		err = r.Barrier(0).Error()
	}
	return err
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

// scratch is a jraft snapshot store in a temporary directory. Backups are copied through it, to convert them to the
// format that raftctl and node.Import read.
type scratch struct {
	*snapshot.Files
	path string
}

func (s *snapshotStore) newScratch() (dir scratch, err error) {
	if dir.path, err = os.MkdirTemp("", "jraft-backup-"); err != nil {
		return dir, err
	}
	if dir.Files, err = snapshot.OpenDir(dir.path, s.owner); err != nil {
		err = errors.Join(err, os.RemoveAll(dir.path))
	}
	return dir, err
}

func (s scratch) remove() { _, _ = s.Close(), os.RemoveAll(s.path) }

func (s *snapshotStore) copyToScratch(
	meta jraft.SnapshotMeta, content io.Reader,
) (scratch, jraft.SnapshotMeta, error) {
	dir, err := s.newScratch()
	if err != nil {
		return dir, meta, err
	}
	w, err := dir.Create(meta)
	if err == nil {
		if _, err = io.Copy(w, content); err == nil {
			meta, err = w.Commit()
		}
		w.Abort()
	}
	if err != nil {
		dir.remove()
	}
	return dir, meta, err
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

// rewind makes the member start from an older snapshot if it may have stopped in the middle of a [Raft.Restore].
//
// Restore replicates a backup as a series of log entries. Some SnapshotStores list the FSM's current state as their
// newest snapshot, and its index may lie within that series. A member that started there would miss the first part of
// the backup, and so the whole restore. It starts instead from the last snapshot before the series, which Stage has
// recorded. The state machine skips the entries that it has already applied.
func (s *snapshotStore) rewind(logs *logStore) error {
	raw, err := optional(s.stable.Get([]byte(keyRestore)))
	var n snapshotNote
	if err != nil || json.Unmarshal(raw, &n) != nil { // the key is missing if there was never a restore
		return err
	}
	if first, _, err := logs.bounds(); err != nil || first > uint64(n.Index)+1 {
		// The log has been compacted since the last Raft.Restore began, so that restore has ended.
		return err
	}
	parts := false
	for i := n.Index + 1; i <= s.newest.Last.Index; i++ {
		e, err := logs.entry(i)
		if errors.Is(err, ErrLogNotFound) {
			// The log ends before the newest snapshot, so the snapshot was received from a leader. Start from it.
			return nil
		} else if err != nil {
			return err
		}
		if i == s.newest.Last.Index && e.ID() != s.newest.Last {
			// The log conflicts with the newest snapshot, so the snapshot was received from a leader. Start from it.
			return nil
		}
		parts = parts || e.Kind == jraft.EntryRestore
	}
	if !parts {
		return nil
	}
	last := jraft.LogID{Term: n.Term, Index: n.Index}
	if s.newest = (jraft.SnapshotMeta{Last: last, State: n.Index, Time: n.Time}); n.Index > 0 {
		s.newest.Configuration, err = jraft.DecodeConfiguration(n.Configured, n.Configuration)
	}
	return err
}

func (s *snapshotStore) Stage() (snapshot.Staged, error) {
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
	return staged{backup, dir}, nil
}

type staged struct {
	snapshot.Staged
	dir scratch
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

func (s staged) Close() error {
	defer s.dir.remove()
	return s.Staged.Close()
}
