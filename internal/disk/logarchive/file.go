package logarchive

import (
	"fmt"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// File is an archived segment. Its name has all its fields, so that a member need not open the file.
type File struct {
	Segment uint64
	Bytes   int64
	// From is when the segment was begun, and To is when it was full, according to the timestamps of the entries. Both are
	// zero if no timestamp was known.
	From, To time.Time
}

// Name returns the file's name in the log's directory.
func (f File) Name() string {
	return fmt.Sprintf("archive-%08d-%d-%d-%d", f.Segment, f.Bytes, raft.EncodeTime(f.From), raft.EncodeTime(f.To))
}

// Parse is the inverse of [File.Name]. It returns false for any other name.
func Parse(name string) (f File, ok bool) {
	var from, to uint64
	// The comparison of the names below detects all errors.
	_, _ = fmt.Sscanf(strings.ReplaceAll(name, "-", " "), "archive %d %d %d %d", &f.Segment, &f.Bytes, &from, &to)
	f.From, _ = raft.DecodeTime(from)
	f.To, _ = raft.DecodeTime(to)
	return f, f.Segment > 0 && f.Name() == name
}
