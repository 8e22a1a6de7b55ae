//go:build unix

package boltlog

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

func TestShrunkFileIsTheSameFile(t *testing.T) {
	slow.Test(t)
	target, link, hardLink := tempLog(t), tempLog(t), tempLog(t)
	require.NoError(t, os.WriteFile(target, nil, 0o600))
	require.NoError(t, os.Chmod(target, 0o640))
	require.NoError(t, os.Symlink(target, link))
	require.NoError(t, os.Link(target, hardLink))
	m := afterBurst(t, link)

	m.idle(shrinkAfter + 20)

	m.requireShrunk()
	m.append("g", 1, 100)
	m.verifyImage(contentOf(t, hardLink))
	info, err := os.Lstat(target)
	require.NoError(t, err)
	require.EqualValues(t, 0o640, info.Mode())
	targetDir, err := filepath.EvalSymlinks(filepath.Dir(target))
	require.NoError(t, err)
	require.Equal(t, targetDir, m.dir, "the free space is that of the target's disk")
	require.NoError(t, os.Remove(target))
	require.ErrorIs(t, m.Check(), raft.ErrLostLog)
}

// A second process that waits for the lock gets it only after Close.
func TestCutKeepsTheLock(t *testing.T) {
	m := openModelled(t, tempLog(t))
	waiting, err := os.Open(m.path)
	require.NoError(t, err)
	defer waiting.Close()
	tryLock := func() error { return syscall.Flock(int(waiting.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) }
	next, err := duplicate(m.f)
	require.NoError(t, err)

	closeForReopen(m.db, m.f)
	require.ErrorIs(t, tryLock(), syscall.EWOULDBLOCK)
	require.NoError(t, m.reopen(next, newFile+1))
	require.ErrorIs(t, tryLock(), syscall.EWOULDBLOCK)

	require.NoError(t, m.Close())
	require.NoError(t, tryLock())
}
