package vfs

import (
	"io/fs"
	"os"
	"time"
)

// A Stamp identifies a file of the operating system, and the last write to that file. The zero Stamp matches nothing.
type Stamp struct {
	info fs.FileInfo
	// birth tells the file from a later one that has inherited its inode number. It is zero if the system does not report it.
	birth time.Time
}

// StampOf returns the stamp of an open file, whichever [FS] has opened it. The stamp is zero unless the file is the
// operating system's.
//
// The clock of a file system is coarse, so two writes can leave the same time. The stamp is therefore also zero unless
// the file is older than newer, which names a file or directory on the same file system.
func StampOf(file File, newer string) Stamp {
	o, ok := file.(osFile)
	if !ok {
		return Stamp{}
	}
	limit, err := os.Stat(newer)
	if err != nil {
		return Stamp{}
	}
	info, err := o.f.Stat()
	if err != nil || !info.ModTime().Before(limit.ModTime()) {
		return Stamp{}
	}
	return Stamp{info, birthOf(o.f)}
}

// Matches reports whether both stamps are of one file, and nothing was written to that file between them.
func (s Stamp) Matches(other Stamp) bool {
	return s.info != nil && other.info != nil && os.SameFile(s.info, other.info) && s.birth.Equal(other.birth) &&
		s.info.ModTime().Equal(other.info.ModTime()) && s.info.Size() == other.info.Size()
}
