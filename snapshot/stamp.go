package snapshot

import (
	"io"
	"time"
)

// StampExport returns the backup in r with a note of when it was taken, which "raftctl restore" shows.
// Like [RenameExport], it reads only the header and the manifest before it returns.
func StampExport(r io.Reader, taken time.Time) (io.Reader, error) {
	return editExport(r, func(m *manifest) bool {
		m.taken = taken
		return true
	})
}

// StampOfExport returns the time that [StampExport] has noted in a backup, or the zero time if there is none. It reads
// only the header and the manifest.
func StampOfExport(r io.Reader) (time.Time, error) {
	m, err := readExportHead(r)
	if err != nil {
		return time.Time{}, err
	}
	return m.taken, nil
}
