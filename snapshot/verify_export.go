package snapshot

import (
	"fmt"
	"io"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// VerifyExport reads a backup up to its end and checks every checksum, without storing anything.
// The error wraps [raft.ErrCorrupt] if the backup is damaged or incomplete.
func VerifyExport(r io.Reader) error {
	m, err := readExportHead(r)
	if err != nil {
		return err
	}
	// Grow the buffer on demand, because a backup of many groups has thousands of small snapshots.
	var buf []byte
	for i := range m.files {
		info, sum := &m.files[i], newDigest()
		for c := range info.chunks() {
			buf = slices.Grow(buf, info.chunkSize(c))
			chunk := buf[:info.chunkSize(c)]
			if err := readFull(r, chunk); err != nil {
				return err
			}
			sum.add(chunk)
		}
		if !sum.matches(info) {
			return fmt.Errorf("snapshot: %w: file %q has the wrong checksum", raft.ErrCorrupt, info.Name)
		}
	}
	return readExportEnd(r, m)
}
