//go:build unix

package vfs

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLockEndsAlthoughAChildProcessSharesTheFile(t *testing.T) {
	name := t.TempDir() + "/LOCK"
	l, err := osFS{}.Lock(name, "one")
	require.NoError(t, err)
	shared, err := syscall.Dup(int(l.(osLock).f.Fd())) // as a fork does
	require.NoError(t, err)
	defer syscall.Close(shared)
	require.NoError(t, l.Close())

	l, err = osFS{}.Lock(name, "two")
	require.NoError(t, err)
	require.NoError(t, l.Close())
}

func TestMkdirAllNamesALinkWithoutTarget(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, syscall.Symlink(dir+"/unmounted/log", dir+"/log"))

	require.ErrorContains(t, osFS{}.MkdirAll(dir+"/log"), "symbolic link whose target is missing")
}
