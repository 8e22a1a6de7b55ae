package snapshot

import (
	"errors"
	"io"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// chunkBytes is the size of the chunks in which a file is verified and installed. The last chunk of a file may be
// smaller.
const chunkBytes = 1 << 20

// MaxReplyBytes bounds the replies of [Store].Serve.
const MaxReplyBytes = replyHead + chunkBytes

// ErrGone is wrapped by errors about a snapshot that does not exist, or no longer exists. Use the newest snapshot
// instead.
var ErrGone = errors.New("no such snapshot")

// Store keeps the snapshots of one group. [Files] is the default. Members with different stores can
// be in one group only if the stores understand each other's requests and exports.
//
// All methods may be called concurrently, also with the use of writers, readers and installations. They may wait for
// the disk, but must not block for another reason, because their member may then take, send or install no snapshot.
// Errors wrap [raft.ErrCorrupt] for damaged data, [raft.ErrDiskFull], or [ErrGone], where that is
// the cause.
type Store interface {
	// Create begins the snapshot that meta describes, whose size and number of files are not known yet. It fails with
	// raft.ErrBusy while another snapshot is being written.
	Create(meta raft.SnapshotMeta) (Writer, error)
	// Newest describes the newest intact snapshot. It returns false if there is none.
	Newest() (raft.SnapshotMeta, bool)
	// All describes all intact snapshots, newest first. The caller owns the slice.
	All() []raft.SnapshotMeta
	// Open opens a snapshot for reading. It is not removed before the reader is closed.
	Open(last raft.LogID) (Reader, error)
	// Verify reads a whole snapshot. If the snapshot is damaged, the error describes the damage and its location, and
	// the snapshot no longer counts as intact.
	Verify(last raft.LogID) error
	// Collect removes old snapshots, except the newest ones, those being read, and those served within the last
	// minute. The argument now is a monotonic time on the same clock as that of Serve. Collect also removes the
	// remains of abandoned installations. It is called after each Commit, and periodically.
	Collect(now time.Duration) error
	// Close closes the store. Writers and readers are closed before, and so is each installation that was not committed.
	Close() error

	// Install begins to install another member's snapshot, or resumes an earlier attempt, even one from before a
	// restart. It fails with raft.ErrBusy while another installation is open.
	Install(meta raft.SnapshotMeta) (Installation, error)
	// Serve answers a request of another member's [Installation]. The reply has at most
	// [MaxReplyBytes]; it uses the memory of into if that is large enough. If the snapshot does not
	// exist, the reply says so; an error means that the request is invalid.
	Serve(now time.Duration, request, into []byte) (reply []byte, err error)

	// Export verifies a whole snapshot, and writes it to w as a single stream, which serves as a backup.
	Export(w io.Writer, last raft.LogID) error
	// Stage creates temporary storage for a backup that is to be restored. The backup does not become one of the
	// store's snapshots.
	Stage() (Staged, error)
}

// Writer writes one snapshot, and implements fsm.SnapshotWriter. Write appends to the serialized state. Only one
// goroutine uses a Writer at a time. After an error all calls fail, including Commit.
type Writer interface {
	io.Writer
	// AddFile adds the file at path. It is hard-linked where possible, and copied otherwise: its
	// content must not change afterwards, but the file may be replaced or removed. Don't add a file
	// whose own sync has failed, because what can be read from it may not be on the disk.
	//
	// The name is a relative path with slashes, in UTF-8, of at most 255 bytes, without empty parts, "." and
	// "..", parts that end with a dot or space, backslashes, colons and control characters.
	AddFile(name, path string) error
	// AddSessions adds the group's encoded client sessions, up to 64 MiB. It is called at most once. The state
	// machine does not see them.
	AddSessions(b []byte) error
	// Commit publishes the snapshot durably. After an error, the snapshot is discarded.
	Commit() (raft.SnapshotMeta, error)
	// Abort discards the snapshot. After Commit it does nothing.
	Abort()
}

// Reader reads one snapshot, and implements fsm.SnapshotReader. Read returns the serialized state. All bytes are
// verified first; corruption errors wrap [raft.ErrCorrupt] and name the file and offset. A Reader is not used
// concurrently, but different open files may be.
type Reader interface {
	io.ReadCloser
	// Meta describes the snapshot.
	Meta() raft.SnapshotMeta
	// Files returns the sorted names of the snapshot's files. The caller owns the slice.
	Files() []string
	// OpenFile opens one of the snapshot's files, or fails with fs.ErrNotExist. The caller must close the file before
	// the Reader.
	OpenFile(name string) (io.ReadCloser, error)
	// Sessions returns the bytes that were passed to AddSessions, if any.
	Sessions() ([]byte, error)
}

// Installation is a snapshot being installed from another member. It produces requests. The caller sends them to that
// member's [Store].Serve, and passes the replies to HandleReply. Several requests may be in flight, and replies may
// arrive in any order. Only one goroutine uses it at a time, except for Bytes.
//
// Received chunks stay on disk until the snapshot is published, or another snapshot is installed. Files whose content
// is already in another local snapshot are not requested.
type Installation interface {
	// NextRequest returns the next request, which the caller owns. It returns false if every missing
	// chunk is in flight, and once the installation is complete or has failed.
	NextRequest() (request []byte, ok bool)
	// HandleReply processes a reply without retaining it. For an invalid reply it returns raft.ErrCorrupt, and the
	// request is repeated. The installation fails after too many invalid replies, or if the sender lacks the snapshot
	// (ErrGone). The call that completes the snapshot's file list can be slow, because it verifies reusable local
	// files.
	HandleReply(request, reply []byte) error
	// Retry records that a request got no reply, so that NextRequest returns it again.
	Retry(request []byte)
	// Err returns why the installation has failed, or nil.
	Err() error
	// Bytes returns how much of the snapshot is stored locally. It may be called at any time. Reused local files count
	// as HandleReply verifies them.
	Bytes() int64
	// Done reports whether all content is stored locally.
	Done() bool
	// Commit publishes the snapshot once it is Done. It is then durable. An error fails the installation. Success should
	// end the installation, because a member calls Close afterwards only if the next Install fails with raft.ErrBusy.
	Commit() (raft.SnapshotMeta, error)
	// Close ends the installation. A later installation resumes with the chunks received so far, unless a write or
	// sync has failed.
	Close() error
}

// Staged is a temporary copy of a backup in the format of Export, which is appended piece by piece. It is not
// durable, and is removed when the store is next opened. Only one goroutine uses it at a time.
type Staged interface {
	// Write appends the next bytes of the backup. After an error that wraps [raft.ErrDiskFull], a member that is not part
	// of a Host waits, and calls Write again with the bytes that were not counted. If only a new temporary copy has
	// room, the member moves the bytes so far there, and stops if ReadAt can't return them. Any other error stops the member.
	io.Writer
	// ReadAt reads the raw bytes written so far.
	io.ReaderAt
	// Verify checks the whole backup, after the last piece has been appended. The error wraps [raft.ErrCorrupt] if
	// the backup is not exactly one complete, intact snapshot, and raft.ErrWrongCluster if it is from another cluster
	// or group.
	Verify() error
	// Reader reads the backup as a snapshot, once Verify has succeeded. Close deletes the temporary copy.
	Reader
}
