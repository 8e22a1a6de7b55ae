package member

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// compactAt is how many removed elements must be at the front of a slice before the slice may be compacted.
const compactAt = 1024

// queue stores values under consecutive ids, so that the position of a value is its id minus base. A removed value is
// replaced by the zero value of C.
type queue[C comparable] struct {
	list []C
	// base is the id of the value in list[0]. The following values have consecutive ids.
	base uint64
	head int // the values in list[:head] have been removed
	left int // the number of values that have not been removed
}

func (q *queue[C]) len() int { return q.left }

func (q *queue[C]) add(one C) (id uint64) {
	q.list = append(q.list, one)
	q.left++
	return q.base + uint64(len(q.list)-1)
}

func (q *queue[C]) get(id uint64) C { return q.list[id-q.base] }

// remove removes and returns the value with that id, which must exist.
func (q *queue[C]) remove(id uint64) C {
	var none C
	one := q.list[id-q.base]
	q.list[id-q.base] = none
	q.left--
	for q.head < len(q.list) && q.list[q.head] == none {
		q.head++
	}
	if q.head == len(q.list) || (q.head >= compactAt && q.head > len(q.list)/2) {
		rest := copy(q.list, q.list[q.head:])
		clear(q.list[rest:])
		q.list, q.base, q.head = q.list[:rest], q.base+uint64(q.head), 0
	}
	return one
}

func (q *queue[C]) drain() []C {
	var none C
	all := slices.DeleteFunc(q.list, func(one C) bool { return one == none })
	*q = queue[C]{}
	return all
}

// places stores values sorted by log index. A new value almost always belongs at the end; the exception is a late reply
// from the leader of an earlier term.
type places[C any] struct {
	list []place[C]
	head int // the values in list[:head] have been removed
}

type place[C any] struct {
	at    raft.LogID
	value C
}

func (p *places[C]) add(at raft.LogID, one C) {
	i := len(p.list)
	for i > p.head && p.list[i-1].at.Index > at.Index {
		i--
	}
	p.list = slices.Insert(p.list, i, place[C]{at, one})
}

// next removes and returns the pending command with the lowest log index. It returns false if no command has an index
// of i or lower.
func (p *places[C]) next(i raft.Index) (at raft.LogID, one C, ok bool) {
	if p.head == len(p.list) || p.list[p.head].at.Index > i {
		return at, one, false
	}
	found := p.list[p.head]
	p.list[p.head] = place[C]{}
	p.head++
	if p.head == len(p.list) || (p.head >= compactAt && p.head > len(p.list)/2) {
		rest := copy(p.list, p.list[p.head:])
		clear(p.list[rest:])
		p.list, p.head = p.list[:rest], 0
	}
	return found.at, found.value, true
}

// removeUncommitted removes and returns the pending commands that have an index above the commit index i, and a term no
// later than the given one.
func (p *places[C]) removeUncommitted(term raft.Term, i raft.Index) (lost []C) {
	rest := make([]place[C], 0, len(p.list)-p.head)
	for _, one := range p.list[p.head:] {
		if one.at.Term <= term && one.at.Index > i {
			lost = append(lost, one.value)
		} else {
			rest = append(rest, one)
		}
	}
	p.list, p.head = rest, 0
	return lost
}

func (p *places[C]) drain() (all []C) {
	for _, one := range p.list[p.head:] {
		all = append(all, one.value)
	}
	*p = places[C]{}
	return all
}
