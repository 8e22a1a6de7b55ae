package inspect

import (
	"context"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/internal/vfs"
)

const tempDirHint = "; a state on disk needs room for temporary files, " +
	"in the directory that the variable TMPDIR names (TMP on Windows)"

// removalAttempts limits how often an interrupt tries to remove a temporary directory.
const removalAttempts = 100

// cleanups holds the functions that release what a request has opened. A function may be added concurrently.
type cleanups struct {
	mu   sync.Mutex
	list []func()
}

// add arranges for f to run at the end of the request. The result runs f earlier instead.
func (c *cleanups) add(f func()) (now func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now = sync.OnceFunc(f)
	c.list = append(c.list, now)
	return now
}

func (c *cleanups) run() {
	for _, f := range slices.Backward(c.list) {
		f()
	}
}

// tempDir creates a directory in parent. It is removed at the end of the request. After an
// interrupt it is removed at once, because the request may be blocked, and a second interrupt kills the process.
func (r *request) tempDir(parent string) (dir string, remove func(), err error) {
	d, err := vfs.NewTempDir(parent)
	if err != nil {
		return "", nil, err
	}
	stop := context.AfterFunc(r.ctx, func() {
		// The replay's last checkpoint runs in the background, and creates files until its directory is gone. The end of
		// the request reports a lasting error.
		for range removalAttempts {
			if d.Remove() == nil {
				return
			}
		}
	})
	return d.Path, r.cleanups.add(func() {
		stop()
		if err := d.Remove(); err != nil {
			r.note("warning: temporary files are left: %v", err)
		}
	}), nil
}
