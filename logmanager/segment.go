package logmanager

import (
	"fmt"
	"log/slog"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// SegmentOptions say whose log it is and how large its files are.
type SegmentOptions struct {
	Cluster string      // the cluster id; may be empty
	Peer    raft.PeerID // the member; files of another peer or cluster are refused

	FirstSegmentBytes int64 // size of the first file, default 1 MiB; each file doubles it ...
	MaxSegmentBytes   int64 // ... up to this, default 64 MiB; a larger entry gets a larger file

	// Salt is a random number, a new one each time the store is opened; 0: none. The salts of the
	// segments are derived from it. They keep a command that looks like a part of the log from being
	// mistaken for one. [OpenDir] draws it if it is 0.
	Salt uint64

	// Covered returns the index up to which a sound snapshot covers a group's log. Damage to segments
	// with nothing but covered entries does not keep the log from being opened. It is called only when
	// there is damage, and may take long. Default: nothing is covered.
	Covered func(raft.GroupID) raft.Index

	Holder string       // who holds the store's lock, for the error that another process gets
	Logger *slog.Logger // default: none

	visit func(*Record) error // see Scan; nil: nobody wants to know
}

func (o *SegmentOptions) complete() error {
	if err := o.Peer.Validate(); err != nil {
		return fmt.Errorf("log store: %w", err)
	}
	if err := raft.ValidateCluster(o.Cluster); err != nil {
		return fmt.Errorf("log store: %w", err)
	}
	if o.FirstSegmentBytes == 0 {
		o.FirstSegmentBytes = 1 << 20
	}
	if o.MaxSegmentBytes == 0 {
		o.MaxSegmentBytes = max(64<<20, o.FirstSegmentBytes)
	}
	if o.FirstSegmentBytes < 2*segmentHead || o.MaxSegmentBytes < o.FirstSegmentBytes {
		return fmt.Errorf("log store: FirstSegmentBytes is %d, MaxSegmentBytes is %d; need %d <= "+
			"first <= max", o.FirstSegmentBytes, o.MaxSegmentBytes, 2*segmentHead)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// Segments is the default [Store]: one stream of batches for all groups, in files of fixed size. It
// needs 16 bytes of memory for each 64 KiB of log, and keeps the configurations.
//
// Load and Read see the effect of Write.Compact at once. Its space is freed by [Segments.Prepare],
// in whole segments, when no group needs a segment or any older one.
type Segments struct {
	// all has the dialect of version 1, which has no records for its Remove and Reclaim.
	all Shared
}

var (
	_ BoundedStore = (*Segments)(nil)
	_ CheckedStore = (*Segments)(nil)
)

// FS is the file system that a store works on. [OpenDir] uses the operating system's; tests of this
// module pass one in memory, which loses power and fails on demand.
type FS = vfs.FS

// OpenSegments opens the store in dir, which it creates if necessary, locks it for this process,
// and recovers what is durable. It starts no goroutine: the caller may call [Segments.Prepare] to
// have the next segment ready and old ones removed.
//
// An append that a crash has interrupted is removed if it is incomplete. A log that has lost more
// of its end is an error, [raft.ErrCorrupt], and so is any other damage; the text names file and
// offset. Other errors wrap [raft.ErrWrongCluster], [raft.ErrFormat] or [raft.ErrDiskFull].
func OpenSegments(files FS, dir string, o SegmentOptions) (*Segments, error) {
	s := &Segments{}
	if err := s.all.load(files, dir, o, &memberDialect); err != nil {
		return nil, err
	}
	return s, nil
}

// Prepare does what a Write need not wait for: it removes the files of segments that are no longer
// needed, and prepares the next segment. It may be called concurrently with all other methods. An
// error is harmless: Write creates the segment when it needs it, and files that could not be
// removed are tried again by the next call.
func (s *Segments) Prepare() error { return s.all.Prepare() }

// Load returns what is durable of a group.
func (s *Segments) Load(id raft.GroupID) (Stored, error) { return s.all.Load(id) }

// Groups returns the groups in the store, sorted.
func (s *Segments) Groups() []raft.GroupID { return s.all.Groups() }

// Write appends the writes to the stream, with one sync for all of them. See [Store].
func (s *Segments) Write(batch []Write) error { return s.all.Write(batch) }

// Read appends entries to dst, see [Store]. It appends none if the log ends before lo, for instance
// because it was truncated. It does not wait for writes and syncs, and does not delay them.
func (s *Segments) Read(
	id raft.GroupID, lo, hi raft.Index, maxBytes int, dst []raft.Entry,
) ([]raft.Entry, error) {
	return s.all.Read(id, lo, hi, maxBytes, dst)
}

// Compact implements [BoundedStore]. It does nothing while the buffer could not be written: what
// makes a segment superfluous may be in there.
func (s *Segments) Compact(id raft.GroupID, to raft.Index) { s.all.Compact(id, to) }

// Room implements [BoundedStore]. A record is never split, so it returns the larger one of the
// space left in the current segment and the space that can follow it, not their sum.
func (s *Segments) Room() int64 { return s.all.room() }

// Close marks the end of the stream, unless a write has failed, and releases the files and the
// lock.
func (s *Segments) Close() error { return s.all.Close() }

// Check implements [CheckedStore].
func (s *Segments) Check() error { return s.all.Check() }
