package logmanager

import (
	"cmp"
	"path"
	"slices"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
)

// fixedNames are the files other than segments that may be in a log's directory.
var fixedNames = []string{lockName, markName, logarchive.IndexName, "lost+found"}

// list returns the sorted numbers of the segment files, and checks that they are consecutive. It also deletes unused
// preallocated segments.
//
// It can't tell whether the oldest segments were lost or compacted. A loss shows up later, as a gap between snapshot
// and log.
func (s *stream) list() (numbers []uint64, err error) {
	names, err := s.files.List(s.dir)
	if err != nil {
		return nil, storageError("list "+s.dir, err)
	}
	// first is the number of the oldest segment that still belongs to the log, or 0 while that is unknown.
	var first uint64
	var others []string
	for _, name := range names {
		if number, ok := parseSegmentName(name, segmentSuffix); ok {
			numbers = append(numbers, number)
		} else if number, ok := parseSegmentName(name, retiredSuffix); ok {
			first = max(first, number+1)
		} else if _, ok := parseSegmentName(name, spareSuffix); ok || name == temporaryName {
			if err := s.files.Remove(path.Join(s.dir, name)); err != nil {
				return nil, storageError("remove a spare", err)
			}
		} else if _, ok := logarchive.Parse(name); !ok && !slices.Contains(fixedNames, name) {
			others = append(others, name)
		}
	}
	if len(others) > 0 {
		s.log.Warn("log store: ignored files that are not part of the log; move them elsewhere",
			"dir", s.dir, "count", len(others), "first", others[0])
	}
	slices.Sort(numbers)
	if first > 0 {
		s.retireAgain(names, first)
		numbers = slices.DeleteFunc(numbers, func(number uint64) bool { return number < first })
		if len(numbers) == 0 {
			return nil, s.missing(first)
		}
	} else if len(numbers) > 0 {
		first = numbers[0]
	}
	for i, number := range numbers {
		if want := first + uint64(i); number != want {
			return nil, s.missing(want)
		}
	}
	return numbers, s.loadArchive(names, max(first, 1))
}

func (s *stream) missing(number uint64) error {
	name := path.Join(s.dir, segmentName(number)+segmentSuffix)
	return corrupt(name, 0, "the file is missing, but others of the log exist")
}

// retireAgain finishes a compaction that a restart interrupted. It queues the obsolete segments, which are deleted once
// the rest of the log is verified.
func (s *stream) retireAgain(names []string, first uint64) {
	var list []*segment
	for _, name := range names {
		number, ok := parseSegmentName(name, segmentSuffix)
		if !ok {
			number, ok = parseSegmentName(name, retiredSuffix)
		}
		if ok && number < first {
			list = append(list, &segment{number: number, name: path.Join(s.dir, name), closed: true})
		}
	}
	slices.SortFunc(list, func(a, b *segment) int { return cmp.Compare(a.number, b.number) })
	s.retired.add(list)
}
