package backupfile

import (
	"archive/tar"
	"fmt"
	"io"
	"math"

	"github.com/jraft-go/jraft/raft"
)

// Extent is the place of one group's backup in an archive.
type Extent struct{ Offset, Size int64 }

// Locate finds the backups in an archive, and reads only their headers. It fails if the archive is compressed, incomplete,
// or does not begin with its table of contents. [Archive.Each] can still read such an archive, or explain its damage.
func Locate(file io.ReaderAt) (map[raft.GroupID]Extent, error) {
	in := io.NewSectionReader(file, 0, math.MaxInt64)
	a := &Archive{rest: tar.NewReader(in)}
	if h, err := a.rest.Next(); err != nil || h.Name != contentsName {
		return nil, fmt.Errorf("the file does not begin with %s", contentsName)
	}
	if err := a.readContents(a.rest); err != nil {
		return nil, err
	}
	found := map[raft.GroupID]Extent{}
	for _, g := range a.Groups {
		h, err := a.rest.Next()
		if err != nil {
			return nil, markTarError(err)
		}
		// This Seek can't fail, because it does not move.
		offset, _ := in.Seek(0, io.SeekCurrent)
		b, err := Open(io.NewSectionReader(file, offset, h.Size))
		if err != nil || h.Typeflag != tar.TypeReg || b.Group != g || b.Cluster != a.Cluster || b.Size != h.Size {
			return nil, fmt.Errorf("the backup of group %s is not in its usual place", g)
		}
		found[g] = Extent{offset, h.Size}
	}
	return found, nil
}
