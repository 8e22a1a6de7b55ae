package logmanager

import (
	"fmt"
	"log/slog"

	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// SegmentOptions identify the owner of a log, and set the size of its files.
type SegmentOptions struct {
	Cluster string      // the cluster id; may be empty
	Peer    raft.PeerID // the member; files of another peer or cluster are rejected

	// FirstSegmentBytes is the size of the first file. Each later file is twice as large as the previous one, up to
	// MaxSegmentBytes. The default is 1 MiB, and the maximum is 1 TiB.
	FirstSegmentBytes int64
	// MaxSegmentBytes limits the size of a file, unless a single entry needs more. The default is 64 MiB.
	MaxSegmentBytes int64

	// Salt is a random number that is mixed into the checksums of the log's batch headers. It keeps crash recovery from
	// mistaking the bytes of a client's command for such a header. Use a new value each time the store is opened. If
	// Salt is 0, [OpenDir] generates one, and [OpenSegments] uses no salt.
	Salt uint64

	// Covered returns the index up to which an intact snapshot covers a group's log. The log opens despite corrupt
	// segments if they contain only covered entries. Covered is called only after corruption is found, and may be
	// slow. By default, nothing is covered.
	Covered func(raft.GroupID) raft.Index

	// Holder is a description of this process, such as "member a of group g". If another process tries to open the
	// locked store, its error includes this text.
	Holder string
	Logger *slog.Logger // by default, nothing is logged

	// Archive, if not nil, keeps compacted segments for point-in-time recovery. Only this module can set it.
	Archive *logarchive.Archive

	// visit, if not nil, is called for each replayed record. See Scan.
	visit func(*Record) error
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
	if o.FirstSegmentBytes > 1<<40 {
		return fmt.Errorf("log store: FirstSegmentBytes is %d, but may be at most 1 TiB, because the whole file is "+
			"allocated at once; leave it 0 for the default", o.FirstSegmentBytes)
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

// Segments is the default [Store]. It appends the writes of all groups to one sequence of preallocated files, called
// segments. It needs 16 bytes of memory for each 64 KiB of log, and also keeps the configuration entries in memory.
//
// Compacted entries disappear from Load and Read at once, but [Segments.Prepare] frees their disk space later. It
// deletes a segment once no group needs that segment or any older one.
type Segments struct {
	// all implements the store. It uses log format 1, which does not support Shared.Remove and Shared.Reclaim.
	all Shared
	locationHandle
}

type locationHandle = location.Handle

var (
	_ BoundedStore = (*Segments)(nil)
	_ CheckedStore = (*Segments)(nil)
)

// FS is the file system that a store uses. [OpenDir] uses the operating system's. Tests of this module pass an
// in-memory file system that simulates power loss and I/O errors.
type FS = vfs.FS

// OpenSegments opens the store in dir, which it creates if necessary, locks it for this process,
// and recovers what is durable. It starts no goroutine: the caller may call [Segments.Prepare] to
// have the next segment ready and old ones removed.
//
// An append that a crash left incomplete is removed. Any further loss at the end of the log, and any other
// corruption, is a [raft.ErrCorrupt] that names the file and the offset. Other errors wrap [raft.ErrWrongCluster],
// [raft.ErrFormat] or [raft.ErrDiskFull].
func OpenSegments(files FS, dir string, o SegmentOptions) (*Segments, error) {
	s := &Segments{}
	if err := s.all.load(files, dir, o, &memberDialect); err != nil {
		return nil, err
	}
	groups := func() ([]raft.GroupID, error) { return s.Groups(), nil }
	d := location.Description{Place: location.OfDirectory(files, dir), Cluster: o.Cluster, Groups: groups}
	location.Set(&s.locationHandle, func() location.Description { return d })
	return s, nil
}

// Prepare does the store's background work: it removes the files of segments that are no longer needed, and prepares
// the next segment. It may be called concurrently with all other methods. An error is harmless: Write creates the
// segment when it needs it, and the next call retries failed removals.
func (s *Segments) Prepare() error { return s.all.Prepare() }

// Load returns the durable state of a group.
func (s *Segments) Load(id raft.GroupID) (Stored, error) { return s.all.Load(id) }

// Groups returns the groups in the store, sorted.
func (s *Segments) Groups() []raft.GroupID { return s.all.Groups() }

// Write appends the batch to the log with a single sync. See [Store].
func (s *Segments) Write(batch []Write) error { return s.all.Write(batch) }

// Read appends entries to dst, see [Store]. It appends none if the log ends before lo, for instance
// because it was truncated. It does not wait for writes and syncs, and does not delay them.
func (s *Segments) Read(
	id raft.GroupID, lo, hi raft.Index, maxBytes int, dst []raft.Entry,
) ([]raft.Entry, error) {
	return s.all.Read(id, lo, hi, maxBytes, dst)
}

// Compact implements [BoundedStore]. It does nothing while an interrupted Write has unsynced records, so that no
// segment is deleted before its replacement is durable.
func (s *Segments) Compact(id raft.GroupID, to raft.Index) { s.all.Compact(id, to) }

// Room implements [BoundedStore]. It returns the space left in the current segment file or the space available for the
// next one, whichever is larger. It does not return their sum, because an entry can't span two files.
func (s *Segments) Room() int64 { return s.all.room() }

// Close records a clean shutdown in the log, unless a write has failed. It then closes the files and releases the lock.
func (s *Segments) Close() error { return s.all.Close() }

// Check implements [CheckedStore].
func (s *Segments) Check() error { return s.all.Check() }
