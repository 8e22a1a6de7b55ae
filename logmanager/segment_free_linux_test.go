package logmanager

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
)

// freeingSpares returns spares with ample room, the files that they leave to be freed later, and a
// maker of files.
func freeingSpares(t *testing.T) (p *spares, freeing chan vfs.File, create func() string) {
	idle := &preparer{freeing: make(chan vfs.File, maxFreeing), stop: make(chan struct{})}
	p = &spares{maker: segmentMaker{files: vfs.OS()}, freeLater: idle.freeLater}
	p.room.Store(ampleRoom)
	t.Cleanup(func() {
		close(idle.stop)
		close(idle.freeing)
		idle.freeLoop()
	})
	create = func() string {
		name := filepath.Join(t.TempDir(), "segment")
		require.NoError(t, os.WriteFile(name, nil, 0o600))
		require.NoError(t, os.Truncate(name, 3*freeBytes))
		return name
	}
	probe := create()
	file, err := vfs.OS().Open(probe)
	require.NoError(t, err)
	defer file.Close()
	require.NoError(t, os.Remove(probe))
	if !file.(vfs.Orphanable).Orphaned() {
		t.Skip("the file system of the temporary directory grants no leases")
	}
	return p, idle.freeing, create
}

// truncations notes the sizes that a file is given.
type truncations struct {
	vfs.File
	sizes []int64
}

func (f *truncations) Truncate(size int64) error {
	f.sizes = append(f.sizes, size)
	return f.File.Truncate(size)
}

func TestRemovedSegmentIsFreedInSteps(t *testing.T) {
	p, freeing, create := freeingSpares(t)
	name := create()
	require.NoError(t, p.removeFile(name))
	require.NoFileExists(t, name)
	require.Len(t, freeing, 1)

	file := &truncations{File: <-freeing}
	running := &preparer{freeing: make(chan vfs.File, 1)}
	running.freeing <- file
	close(running.freeing)
	running.freeLoop()
	require.Equal(t, []int64{2 * freeBytes, freeBytes}, file.sizes)
}

func TestSegmentThatOthersCanReadIsNotShortened(t *testing.T) {
	p, freeing, create := freeingSpares(t)
	linked, opened := create(), create()
	require.NoError(t, os.Link(linked, linked+".copy"))
	reader, err := os.Open(opened)
	require.NoError(t, err)
	defer reader.Close()

	require.NoError(t, p.removeFile(linked))
	require.NoError(t, p.removeFile(opened))
	require.Empty(t, freeing)
}

func TestSegmentsAreFreedAtOnceWhenManyWaitOrRoomIsShort(t *testing.T) {
	p, freeing, create := freeingSpares(t)
	p.room.Store(ampleRoom - 1)
	require.NoError(t, p.removeFile(create()))
	require.Empty(t, freeing)

	p.room.Store(ampleRoom)
	for range maxFreeing + 1 {
		require.NoError(t, p.removeFile(create()))
	}
	require.Len(t, freeing, maxFreeing)
}
