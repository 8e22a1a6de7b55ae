package logmanager

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path"
	"slices"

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
// needs some 40 bytes of memory for each 64 KiB of log, and keeps the configurations.
//
// Load and Read see the effect of Write.Compact at once. Its space is freed by [Segments.Prepare],
// in whole segments, when no group needs a segment or any older one.
type Segments struct {
	log      *slog.Logger
	files    vfs.FS
	dir      string
	who      identity
	covered  func(raft.GroupID) raft.Index
	visit    func(*Record) error
	lock     vfs.Lock
	names    vfs.Dir // dir, open
	mark     markFile
	preparer preparer
	spares   spares
	retired  retired
	views    views

	// The fields below belong to the goroutine that writes.

	segments []*segment // oldest first; the last one is written to
	groups   []*group   // by number - 1
	byID     map[raft.GroupID]*group
	end      int64  // where the next append goes in the last segment
	opening  int64  // size of the last segment's head and first batch
	sequence uint64 // of the last batch
	clean    bool   // the last batch says that the store was closed
	failed   error  // why no write is possible
	done     step   // how far an interrupted Write has come

	mayRetire    bool   // the first segment may no longer be needed
	oldestNeeded uint64 // the oldest segment that a group needs, or an older one

	buf   []byte   // the append being made
	head  int      // where the open batch begins in buf; -1: none is open
	open  batch    // the open batch
	back  uint32   // completed batches in buf
	dirty []*group // groups whose views have to be published
}

var _ Store = (*Segments)(nil)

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
	if err := o.complete(); err != nil {
		return nil, err
	}
	if err := files.MkdirAll(dir); err != nil {
		return nil, storageError("create "+dir, err)
	}
	lock, err := files.Lock(path.Join(dir, lockName), o.Holder)
	if err != nil {
		return nil, storageError("lock", err)
	}
	names, err := files.OpenDir(dir)
	if err != nil {
		return nil, errors.Join(storageError("open "+dir, err), lock.Close())
	}
	who := identity{o.Cluster, o.Peer}
	s := &Segments{
		log: o.Logger, files: files, dir: dir, who: who, lock: lock, names: names, covered: o.Covered,
		visit: o.visit, byID: map[raft.GroupID]*group{},
		head: -1, oldestNeeded: math.MaxUint64,
		views: views{byGroup: map[raft.GroupID]view{}},
	}
	s.spares.init(segmentMaker{
		files: files, dir: dir, names: names, who: who, salt: o.Salt,
		first: o.FirstSegmentBytes, most: o.MaxSegmentBytes,
		next: 1, size: o.FirstSegmentBytes,
	})
	if err := s.recover(); err != nil {
		return nil, errors.Join(err, s.release())
	}
	return s, nil
}

// Prepare does what a Write need not wait for: it removes the files of segments that are no longer
// needed, and prepares the next segment. It may be called concurrently with all other methods. An
// error is harmless: Write creates the segment when it needs it, and files that could not be
// removed are tried again by the next call.
func (s *Segments) Prepare() error {
	removal := s.retired.remove(s.files, s.dir, s.names)
	for {
		if more, err := s.spares.prepare(); !more || err != nil {
			return errors.Join(removal, err)
		}
	}
}

// Load returns what is durable of a group.
func (s *Segments) Load(id raft.GroupID) (Stored, error) {
	v := s.views.load(id)
	return Stored{
		HardState: v.hard, Base: v.base, Last: v.last, Sizes: v.sizes(),
		Runs:           slices.Clone(v.runs),
		Configurations: slices.Clone(v.configurations),
	}, nil
}

// Close marks the end of the stream, unless a write has failed, and releases the files and the
// lock.
func (s *Segments) Close() error {
	if s.lock == nil {
		return nil
	}
	var err error
	if s.failed == nil && !s.clean && s.sequence > 0 {
		err = s.writeClose()
	}
	s.failed = fmt.Errorf("log store: %w", raft.ErrStopped)
	return errors.Join(err, s.release())
}

// Check implements [CheckedStore].
func (s *Segments) Check() error {
	if err := s.lock.Check(); err != nil {
		return fmt.Errorf("log store: %w: %s was removed, moved or replaced while it was in use: %w",
			raft.ErrLostLog, s.dir, err)
	}
	return nil
}

func (s *Segments) release() error {
	err := errors.Join(s.spares.close(), s.retired.close())
	s.preparer.close()
	for _, seg := range s.segments {
		err = errors.Join(err, seg.file.Close())
	}
	if s.mark.file != nil {
		err = errors.Join(err, s.mark.file.Close())
	}
	err = errors.Join(err, s.names.Close(), s.lock.Close())
	s.lock = nil
	return err
}
