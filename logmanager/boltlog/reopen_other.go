//go:build !unix

package boltlog

import (
	"os"

	"go.etcd.io/bbolt"
)

// canTruncateMapped reports whether a file can be truncated while it is mapped into memory.
const canTruncateMapped = false

// duplicate opens the file f again. Its name still leads to it, because Windows can't rename or remove an open file.
func duplicate(f *os.File) (*os.File, error) { return os.OpenFile(f.Name(), os.O_RDWR, 0) }

// closeForReopen closes db. That releases the lock, because Windows does not let bbolt lock a file that is locked, even
// by the same handle. If the lock stays by mistake, opening the file fails.
func closeForReopen(db *bbolt.DB, _ *os.File) { _ = db.Close() }
