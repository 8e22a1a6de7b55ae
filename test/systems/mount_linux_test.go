package systems

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/test/internal/namespace"
)

// isolated runs test as a subtest for each case, in a process whose mounts nobody else sees.
func isolated(t *testing.T, cases []string, test func(t *testing.T, name string)) {
	namespace.Run(t, syscall.CLONE_NEWNS, cases, test)
}

// mount returns a new file system, such as "xfs" or "overlay-on-btrfs".
func mount(t *testing.T, system string, mebibytes int) string {
	top := t.TempDir()
	if system == "xfs" {
		mebibytes = max(mebibytes, 320) // mkfs refuses less
	}
	script := fmt.Sprintf("truncate -s %dM image; mkfs.%s -q image; mount -o loop image m",
		mebibytes, system)
	if below, ok := strings.CutPrefix(system, "overlay-on-"); ok {
		script = fmt.Sprintf("cd %q; mkdir l u w; mount -t overlay -o lowerdir=l,upperdir=u,workdir=w "+
			"none %q/m", mount(t, below, mebibytes), top)
	} else if system == "tmpfs" {
		script = fmt.Sprintf("mount -t tmpfs -o size=%dM none m", mebibytes)
	}
	namespace.Prepare(t, top, "mkdir m; "+script)
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(top+"/m", syscall.MNT_DETACH)) })
	return top + "/m"
}

// fill extends another program's file until the disk takes no more.
func fill(t *testing.T, disk string) {
	f, err := os.OpenFile(filepath.Join(disk, "other"), os.O_CREATE|os.O_WRONLY, 0o600)
	require.NoError(t, err)
	defer f.Close()
	end, err := f.Seek(0, io.SeekEnd)
	require.NoError(t, err)
	for size := int64(16 << 20); size >= 1<<20; size /= 4 { // faster than writing
		for syscall.Fallocate(int(f.Fd()), 0, end, size) == nil {
			end += size
		}
	}
	// A sync frees what was only reserved, and on btrfs the blocks that copies have replaced.
	for before := int64(-1); end > before; namespace.Prepare(t, disk, "sync -f .") {
		before = end
		for _, size := range []int{1 << 20, 64 << 10, 4 << 10} {
			for b := make([]byte, size); ; end += int64(size) {
				if _, err := f.WriteAt(b, end); err != nil {
					require.ErrorIs(t, err, syscall.ENOSPC)
					break
				}
			}
		}
	}
}
