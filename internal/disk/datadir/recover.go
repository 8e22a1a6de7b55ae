package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// Recover performs a forced recovery in the data directory of a stopped member: it replaces the members of a group that
// has permanently lost its quorum. It first copies the log to another directory. It then appends the new configuration
// to the log, as a leader of a later term would have, and returns it. With dryRun it only returns the configuration.
//
// If witness is not nil, Recover first copies the member's missing entries from the log of that witness. The error then
// wraps [ErrNotContinued] if the witness's log does not continue the member's.
func (d Dir) Recover(witness *Dir, voters []raft.Peer, dryRun bool) (next raft.Configuration, err error) {
	if IsHost(d.Path) {
		return next, fmt.Errorf("%w: %s is the directory of a Host: use raftctl dir recover",
			raft.ErrFormat, d.Path)
	}
	d, store, err := d.openForRecovery(dryRun)
	if err != nil {
		return next, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	var plan recovery
	if witness != nil {
		if plan.witness, err = openWitnessLog(*witness); err != nil {
			return next, err
		}
		defer func() { err = errors.Join(err, plan.witness.store.Close()) }()
	}
	if next, err = plan.add(d, store, voters); err != nil || dryRun {
		return next, err
	}
	return next, plan.carryOut(d, store)
}

// openForRecovery opens the log of a stopped member of one group. It also returns d with that member and its places.
func (d Dir) openForRecovery(readOnly bool) (_ Dir, store logmanager.Store, err error) {
	d.Member, d.Logger, d.ReadOnly = transport.Member{}, slog.New(slog.DiscardHandler), readOnly
	// The log alone is not enough. If an install has ended before it reset the log, the next start discards that log, and a
	// recovery in it.
	if unlocated := d.locate(); unlocated != nil {
		return d, nil, unlocated
	}
	if d.Member.Cluster, d.Member.ID, err = d.ownLogOwner(); err != nil {
		return d, nil, err
	}
	d.Covered = d.covered
	if store, err = d.openStoredLog(); err != nil {
		return d, nil, err
	}
	if d.Member.Group, err = d.onlyGroup(store); err != nil {
		return d, nil, errors.Join(err, store.Close())
	}
	return d, store, nil
}

// recovery collects the log writes and audit records for the groups that are recovered in one data directory.
type recovery struct {
	writes  []logmanager.Write
	records []AuditRecord
	// witness is an optional witness's log, which supplies the entries that the member lacks. Only single-group
	// recoveries use it.
	witness *witnessLog
}

// plannedTail returns an in-memory preview of the log to which the recovery will append the new configuration. It reads
// all entries to be copied from a witness, to detect corruption before anything is written.
func (r *recovery) plannedTail(d Dir, store logmanager.Store) (*logmanager.LogManager, error) {
	if r.witness == nil {
		return d.tail(store)
	}
	return r.witness.extend(d, store, discard)
}

// add plans the forced recovery of the group stored in d, and returns its new configuration.
func (r *recovery) add(
	d Dir, store logmanager.Store, voters []raft.Peer,
) (next raft.Configuration, err error) {
	tail, err := r.plannedTail(d, store)
	if err != nil {
		return next, err
	}
	before := tail.Configuration().Clone()
	if err := message.CheckNoWitness(&before, voters); err != nil {
		return next, err
	}
	next = raft.Configuration{
		Voters: message.AsVoters(&before, voters),
		Origin: before.Origin, Life: before.Life, Version: before.Version,
		Verification: message.VerificationAfterRecovery(&before, voters, d.Member.ID),
	}
	if err := next.Validate(); err != nil {
		return next, fmt.Errorf("%w: %w", raft.ErrBadConfiguration, err)
	}
	if err := message.CheckSize(next, message.MaxFullSize); err != nil {
		return next, err
	}
	if err := message.CheckNewPeers(&before, voters, address.Check); err != nil {
		return next, err
	}
	if p, _ := next.Peer(d.Member.ID); p.ID == "" || p.Priority == raft.NeverLeader {
		return next, fmt.Errorf("%w: %s, the owner of %s, must be a voter that may lead",
			raft.ErrBadConfiguration, d.Member.ID, d.Path)
	}
	next.Index = tail.Last().Index + 1
	r.records = append(r.records, AuditRecord{What: "recover", Group: d.Member.Group,
		Term: tail.HardState().Term, Last: tail.Last(), Before: before, After: next})
	w, err := nextWrite(d.Member, tail, next)
	r.writes = append(r.writes, w)
	return next, err
}

// recoveryPrefix begins the name of the directory to which a recovery copies the log.
const recoveryPrefix = "recover-"

func (r *recovery) carryOut(d Dir, store logmanager.Store) error {
	name := recoveryPrefix + time.Now().UTC().Format("20060102T150405.000000000")
	for i := range r.records {
		r.records[i].Copy = name
	}
	return d.audit(r.records, func() error {
		if err := d.copyStoredLog(filepath.Join(d.Path, name)); err != nil {
			return fmt.Errorf("copy the log: %w", err)
		}
		if r.witness != nil {
			write := func(w logmanager.Write) error { return store.Write([]logmanager.Write{w}) }
			if _, err := r.witness.extend(d, store, write); err != nil {
				return err
			}
		}
		return store.Write(r.writes)
	})
}

// covered returns the last index of the newest undamaged snapshot, which a starting member would use.
func (d Dir) covered(group raft.GroupID) raft.Index {
	d.Member.Group = group
	s, err := d.OpenSnapshots()
	if err != nil {
		// Ignore the error, which the recovery reports later when it reopens the snapshots.
		return 0
	}
	defer s.Close()
	return Covered(s, d.Member.ID)
}

// Covered returns the index up to which a member does not need its log: the last index of its newest undamaged
// snapshot, or 0 if there is none. For a witness it returns 0, because other members may need all of its entries.
func Covered(s snapshot.Store, id raft.PeerID) raft.Index {
	for _, meta := range s.All() {
		if !meta.Configuration.IsWitness(id) && s.Verify(meta.Last) == nil {
			return meta.Last.Index
		}
	}
	return 0
}

// tail returns the in-memory log that the member would have after a start.
func (d Dir) tail(store logmanager.Store) (tail *logmanager.LogManager, err error) {
	stored, err := store.Load(d.Member.Group)
	if err != nil {
		return nil, err
	}
	snapshots, err := d.OpenSnapshots()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, snapshots.Close()) }()
	var newest raft.SnapshotMeta
	all := snapshots.All()
	for i, meta := range all {
		err := snapshots.Verify(meta.Last)
		if err == nil {
			if err := d.checkSnapshotsAreOwn(all[i:], &stored); err != nil {
				return nil, err
			}
			newest = meta
			break
		}
		if !errors.Is(err, raft.ErrCorrupt) && !errors.Is(err, fs.ErrNotExist) {
			return nil, err // the error may be transient, so don't fall back to an older snapshot
		}
	}
	return logmanager.New(stored, newest, 0)
}

// nextWrite returns the log write for a forced recovery: it raises the term and appends the new configuration. It is
// the offline equivalent of [core.Core.ResetPeers].
func nextWrite(
	m transport.Member, tail *logmanager.LogManager, next raft.Configuration,
) (w logmanager.Write, err error) {
	term := tail.HardState().Term + 1 + raft.Term(rand.Uint64N(core.ResetSkip))
	tail.SetHardState(raft.HardState{Term: term, Vote: m.ID})
	if tail.HardState().Incarnation == message.GivenUpIncarnation {
		tail.SetIncarnation(max(message.ForeignIncarnation+1, rand.Uint64()))
	}
	message.NoteRecovery(&next, raft.LogID{Term: term, Index: next.Index})
	entry, _ := raft.MakeEntry(nil, term, next.Index, raft.EntryConfiguration,
		raft.EncodeConfiguration(next))
	if err := tail.Append(entry); err != nil {
		return w, err
	}
	tail.TakeWrite(&w)
	w.Group = m.Group
	return w, nil
}

var segmentFile = regexp.MustCompile(`^log-\d{8,}\.seg$`)

// copyLog copies the segments of the log. Only the newest one will change, so the others are
// hard-linked if possible.
func copyLog(from, to string) error {
	list, err := os.ReadDir(from) // sorted: the newest segment comes last
	if err != nil {
		return err
	}
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	newest := ""
	for _, e := range list {
		if segmentFile.MatchString(e.Name()) {
			newest = e.Name()
		}
	}
	for _, e := range list {
		source, target := filepath.Join(from, e.Name()), filepath.Join(to, e.Name())
		if !segmentFile.MatchString(e.Name()) {
			// Skip files without log data, such as the lock file or a preallocated segment.
			continue
		}
		if e.Name() != newest && os.Link(source, target) == nil {
			continue
		}
		if err := copyFile(source, target); err != nil {
			return err
		}
	}
	return errors.Join(vfs.OS().SyncDir(to), vfs.OS().SyncDir(filepath.Dir(to)))
}

func copyFile(from, to string) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	if _, err := io.Copy(out, in); err != nil {
		return err
	}
	return out.Sync()
}
