package logarchive

import (
	"fmt"
	"strings"

	"github.com/jraft-go/jraft/raft"
)

// File is an archived segment. Its name has all its fields, so that a member need not open the file.
type File struct {
	// Start has only a Segment, unless isStart is set.
	Start
	isStart bool
	Bytes   int64
}

// Name returns the file's name in the log's directory.
func (f File) Name() string {
	if !f.isStart {
		return fmt.Sprintf("archive-%08d-%d", f.Segment, f.Bytes)
	}
	return fmt.Sprintf("archive-%08d-%d-%d-%d", f.Segment, f.Bytes, uint64(f.Base), raft.EncodeTime(f.Time))
}

// Parse is the inverse of [File.Name]. It returns false for any other name.
func Parse(name string) (f File, ok bool) {
	var nanoseconds uint64
	// The comparison of the names below detects all errors.
	fields, _ := fmt.Sscanf(strings.ReplaceAll(name, "-", " "), "archive %d %d %d %d", &f.Segment, &f.Bytes, &f.Base, &nanoseconds)
	f.Time, _ = raft.DecodeTime(nanoseconds)
	f.isStart = fields == 4
	return f, f.Segment > 0 && f.Name() == name
}
