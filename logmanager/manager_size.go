package logmanager

import (
	"slices"
	"sort"

	"github.com/jraft-go/jraft/raft"
)

// sizeIndex estimates the size in bytes of any range of log entries, without reading the disk. It samples the log's
// cumulative size once every sizeStep bytes, which is also its precision. The initial samples come from the store.
type sizeIndex struct {
	total int64 // the cumulative size of all entries, except truncated ones
	marks []SizeMark
}

func newSizeIndex(stored []SizeMark) (s sizeIndex) {
	s.marks = slices.Clone(stored)
	if n := len(stored); n > 0 {
		s.total = stored[n-1].Total
	}
	return s
}

const sizeStep = 256 << 10

func (s *sizeIndex) add(e *raft.Entry) {
	s.total += int64(e.FrameBytes())
	if n := len(s.marks); n == 0 || s.total-s.marks[n-1].Total >= sizeStep {
		s.marks = append(s.marks, SizeMark{e.Index, s.total})
	}
}

// truncate drops the size samples for entry i and all later entries.
func (s *sizeIndex) truncate(i raft.Index) {
	n := sort.Search(len(s.marks), func(n int) bool { return s.marks[n].Index >= i })
	if n < len(s.marks) {
		// The log's size is sampled only every sizeStep bytes, so estimate the new size from the first truncated
		// sample.
		s.total = s.marks[n].Total - sizeStep
	}
	s.marks = s.marks[:n]
	if n > 0 {
		s.total = max(s.total, s.marks[n-1].Total)
	}
}

// compact drops the size samples for entry i and all earlier entries.
func (s *sizeIndex) compact(i raft.Index) {
	n := sort.Search(len(s.marks), func(n int) bool { return s.marks[n].Index > i })
	s.marks = append([]SizeMark(nil), s.marks[n:]...)
}

// Trailing returns the index up to which the log can be compacted while keeping about the given number of bytes, or
// more, before entry i. It returns 0 if the log is too short.
func (m *LogManager) Trailing(i raft.Index, bytes int64) raft.Index {
	marks := m.sizes.marks
	n := sort.Search(len(marks), func(n int) bool { return marks[n].Index > i })
	if n == 0 {
		return 0
	}
	upto := marks[n-1].Total
	n = sort.Search(n, func(n int) bool { return marks[n].Total > upto-bytes })
	if n == 0 {
		return 0
	}
	return marks[n-1].Index
}

// BytesAfter returns the approximate size of the entries after i, or 0 if there are none.
func (m *LogManager) BytesAfter(i raft.Index) int64 {
	marks := m.sizes.marks
	n := sort.Search(len(marks), func(n int) bool { return marks[n].Index >= i })
	if n < len(marks) && i < m.last.Index {
		return m.sizes.total - marks[n].Total
	}
	return 0
}
