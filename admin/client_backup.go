package admin

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"os"
	"strconv"
	"sync"

	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

// Backup writes a backup with every acknowledged write to w, and verifies its checksums on the way. After an error, what was
// written is useless. If a member refuses or hangs before its backup begins, another one is asked.
//
// Prefer an empty [*os.File] for w. Only then can Backup start over with another member if the download breaks off or stalls.
// It does not sync the file.
func (c *Client) Backup(ctx context.Context, w io.Writer) error {
	out := &backupWriter{w: w}
	var restart func() error
	if f, ok := w.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Size() == 0 {
			restart = func() error {
				out.isUsed = false
				return remote.Rewind(f)
			}
		}
	}
	mayRepeat := func(raft.Outcome) bool { return !out.isUsed }
	return c.retry(ctx, "backup", mayRepeat, onMembers("", func(ctx context.Context, r *remote.Client) error {
		return remote.NewBackupRun(false, false).DownloadGroup(ctx, r, out, restart)
	}))
}

// backupWriter records whether anything was written.
type backupWriter struct {
	w      io.Writer
	isUsed bool
}

// Write implements io.Writer.
func (b *backupWriter) Write(p []byte) (int, error) {
	b.isUsed = true
	return b.w.Write(p)
}

// Restore replaces the state of the whole group with a backup, like [node.Node.Restore]. Stop all writers first, because what
// they write before the end of the restore is lost. The backup may be compressed with gzip. A typed backup of another group
// must come through [node.Act] or snapshot.HoldExport. In a cluster, the group must exist and work.
//
// A member verifies the whole backup before anything is replaced. Restore can read the backup only once, so it tries again
// only until a member has begun to receive it. After an error, keep the writers stopped, and call it with a new reader.
func (c *Client) Restore(ctx context.Context, backup io.Reader) error {
	const op = "restore"
	var hold url.Values
	if answer, ok := backup.(backupfile.Answered); ok {
		hold = url.Values{"hold": {strconv.FormatBool(answer.Hold)}}
	}
	borrowed := &borrowedReader{r: backup}
	defer borrowed.release()
	b, err := backupfile.Open(borrowed)
	if err != nil {
		return c.wrap(op, raft.NotAppended, err)
	}
	stream := &remote.Stream{Reader: b}
	mayRepeat := func(raft.Outcome) bool { return stream.Withdraw() }
	return c.retry(ctx, op, mayRepeat, onMembers("", func(ctx context.Context, r *remote.Client) error {
		// A cluster's member can't make this check, because the backup gets the group's ID on the way.
		if name := r.GroupName(); name != "" && b.Group != name && string(b.Group) != r.Group() {
			return fmt.Errorf("%w: the backup is of group %s", raft.ErrWrongCluster, b.Group)
		}
		_, err := r.Restore(ctx, remote.Upload{Body: stream.Body, Size: -1, Cluster: b.Cluster}, hold)
		return err
	}))
}

// borrowedReader keeps package http, which may read a request's body after the response has come, from using the caller's
// reader after the call has returned.
type borrowedReader struct {
	mu sync.Mutex
	// r is nil after release.
	r io.Reader
}

// Read implements io.Reader.
func (b *borrowedReader) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.r == nil {
		return 0, os.ErrClosed
	}
	return b.r.Read(p)
}

func (b *borrowedReader) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.r = nil
}
