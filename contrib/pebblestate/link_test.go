package pebblestate

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
)

// Windows may refuse to remove the links to open files.
func TestLinkTakesOverLeftoverLinks(t *testing.T) {
	opened, err := New().(kv.Engine).OpenStore(t.Context(), kv.Options{Dir: t.TempDir()})
	require.NoError(t, err)
	defer opened.Close()
	s, dir := opened.(*store), t.TempDir()
	require.NoError(t, s.Link(dir))
	require.NoError(t, s.Link(dir))

	links, err := os.ReadDir(dir)
	require.NoError(t, err)
	foreign := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(foreign, links[0].Name()), nil, 0o600))
	require.ErrorIs(t, s.Link(foreign), os.ErrExist)
}
