package apply

import (
	"slices"
	"sync"
)

// This file slides the window of a session's answers. Answers are added at the end of an array, and settled at its beginning.

// extra returns the answers before the last SessionWindow ones, which only a pipeline has. They count toward neither
// SessionLimits.Answers nor maxResultBytes, so that a pipeline takes no more from the other sessions than any busy session does.
func (s *session) extra() []answer { return s.answers[:max(len(s.answers)-SessionWindow, 0)] }

// count adds the session's answers to the totals, or subtracts them if sign is -1.
func (t *sessions) count(s *session, sign int) {
	t.answers += sign * len(s.answers)
	t.extraAnswers += sign * len(s.extra())
}

// insert adds an answer at position i.
func (t *sessions) insert(s *session, i int, number uint64, sum uint32) {
	t.count(s, -1)
	switch n := len(s.answers); {
	case i < n && t.undo.recording:
		s.answers = slices.Concat(s.answers[:i], []answer{{}}, s.answers[i:])
	case i < n:
		s.answers = slices.Insert(s.answers, i, answer{})
	default:
		if n == cap(s.answers) {
			t.moveAnswers(s)
		}
		s.answers = s.answers[:n+1] // no answer has a result beyond the end
	}
	s.answers[i].number, s.answers[i].sum = number, sum
	t.count(s, +1)
}

// settle drops the session's stored results up to the given sequence number, because the client will not retry those
// commands.
func (t *sessions) settle(s *session, answered uint64) {
	if answered <= s.answered {
		return
	}
	s.answered = answered
	n := countUpTo(s.answers, answered)
	t.bytes -= sizeOfResults(s.answers[:n])
	t.count(s, -1)
	switch {
	case t.undo.recording:
		s.answers = s.answers[n:] // [sessions.commit] clears the others
	case 2*n >= len(s.answers):
		s.answers = slices.Delete(s.answers, 0, n) // few remain, so reuse the array
	default:
		clear(s.answers[:n])
		s.answers = s.answers[n:]
	}
	isLarge := s.wide != nil || cap(s.answers) > 2*SessionWindow+1
	if isLarge && len(s.answers) <= SessionWindow {
		t.moveAnswers(s) // an idle session must not retain that much
	}
	t.count(s, +1)
}

// countUpTo returns how many answers have at most the given sequence number.
func countUpTo(answers []answer, number uint64) (n int) {
	for n < len(answers) && answers[n].number <= number {
		n++
	}
	return n
}

// wideArray has room for the answers of a pipeline. A busy pipeline fills one after another.
type wideArray [2 * PipelineWindow]answer

var wideArrays = sync.Pool{New: func() any { return new(wideArray) }}

// recycle does nothing if a is nil.
func (a *wideArray) recycle() {
	if a != nil {
		clear(a[:])
		wideArrays.Put(a)
	}
}

// moveAnswers moves the session's answers to another array, which has room for at least as many more.
func (t *sessions) moveAnswers(s *session) {
	old := s.wide
	if n := len(s.answers); n > SessionWindow {
		s.wide = wideArrays.Get().(*wideArray)
		s.answers = append(s.wide[:0], s.answers...)
	} else {
		s.wide, s.answers = nil, append(make([]answer, 0, 2*n+1), s.answers...)
	}
	if !t.undo.recording {
		old.recycle()
	}
}
