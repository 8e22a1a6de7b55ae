package vfs_test

import (
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
)

func TestWindowsRules(t *testing.T) {
	for name, do := range map[string]func(vfs.FS) error{
		"rename":               func(m vfs.FS) error { return m.Rename("a/b/open", "a/b/new") },
		"replace":              func(m vfs.FS) error { return m.Rename("a/b/other", "a/b/open") },
		"remove":               func(m vfs.FS) error { return m.Remove("a/b/open") },
		"remove another name":  func(m vfs.FS) error { return m.Remove("link") },
		"rename the directory": func(m vfs.FS) error { return m.Rename("a/b", "a/c") },
		"rename its parent":    func(m vfs.FS) error { return m.Rename("a", "c") },
	} {
		m := mem(1)
		m.UseWindowsRules()
		require.NoError(t, m.MkdirAll("a/b"))
		other, err := m.Create("a/b/other")
		require.NoError(t, err)
		require.NoError(t, other.Close())
		open, err := m.Create("a/b/open")
		require.NoError(t, err)
		require.NoError(t, m.Link("a/b/open", "link"))

		require.ErrorIs(t, do(m), vfs.ErrFileOpen, name)
		require.NoError(t, open.Close())
		require.NoError(t, do(m), name)
	}
}

func TestWindowsRulesForLocksAndReaders(t *testing.T) {
	m := mem(1)
	m.UseWindowsRules()
	require.NoError(t, m.MkdirAll("a"))
	lock, err := m.Lock("a/LOCK", "a test")
	require.NoError(t, err)
	require.ErrorIs(t, m.Rename("a", "b"), vfs.ErrFileOpen)
	require.NoError(t, lock.Close())
	require.NoError(t, m.Rename("a", "b"))

	_, err = m.Create("file")
	require.NoError(t, err)
	reader, err := m.Clone().OpenRead("file")
	require.NoError(t, err)
	require.ErrorIs(t, reader.Sync(), fs.ErrPermission)
}
