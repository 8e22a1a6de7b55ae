package apply

import "slices"

// This file bounds the results that the sessions store. Beyond a bound, results are dropped, but the sessions stay.

const (
	// maxResultBytes limits the total size of the stored results, without those of extra answers.
	maxResultBytes = 16 << 20
	// keptResultBytes is the total size to which forgetResults reduces the stored results once they exceed maxResultBytes. The
	// margin keeps that pass over all sessions rare.
	keptResultBytes = maxResultBytes / 4 * 3
	// maxExtraBytes limits the results of extra answers. So a pipeline keeps results as large as any other session does. That
	// room is needed only if the results grow suddenly; see [sessions.hasLargeResults].
	maxExtraBytes = maxResultBytes * (PipelineWindow/SessionWindow - 1)
)

// hasLargeResults reports whether results of the present average size would fill half of maxResultBytes in one PipelineWindow.
// The pipelines then keep to SessionWindow.
func (t *sessions) hasLargeResults() bool {
	return t.bytes > t.answers*(maxResultBytes/2/PipelineWindow)
}

// limitResults must be called after a result was stored.
func (t *sessions) limitResults() {
	if t.extraAnswers == 0 {
		t.extraBytes = 0
	}
	if t.bytes-t.extraBytes <= maxResultBytes {
		return
	}
	t.measureExtraBytes()
	if t.bytes-t.extraBytes > keptResultBytes || t.extraBytes > maxExtraBytes {
		t.forgetResults()
	}
}

func (t *sessions) measureExtraBytes() {
	t.extraBytes = 0
	for e := t.order.Front(); e != nil && t.extraAnswers > 0; e = e.Next() {
		t.extraBytes += sizeOfResults(e.Value.(*session).extra())
	}
}

// forgetResults reduces the stored results to keptResultBytes, and the extra ones to maxExtraBytes. A session whose results fit
// into its fair share of keptResultBytes keeps them. Of the other sessions, the least recently used lose their results first.
func (t *sessions) forgetResults() {
	// An error takes far more room as a Go value than in its stored form, which is enough for a retry.
	for e := t.order.Front(); e != nil; e = e.Next() {
		answers := e.Value.(*session).answers
		for i := range answers {
			if r := &answers[i].result; r.live() != nil && len(r.encoding()) > 0 {
				t.bytes -= r.bytes() - len(r.encoding())
				*r = encodedResult(r.encoding())
			}
		}
	}
	t.measureExtraBytes()
	share := t.fairShare()
	for e := t.order.Front(); e != nil; e = e.Next() {
		s := e.Value.(*session)
		extra := sizeOfResults(s.extra())
		exceedsShare := t.bytes-t.extraBytes > keptResultBytes && s.countedBytes() > share
		if exceedsShare || (extra > 0 && t.extraBytes > maxExtraBytes) {
			t.extraBytes -= extra
			t.forgetResultsOf(s)
		}
	}
}

// fairShare divides keptResultBytes equally among the sessions. What a session does not use goes to the others.
func (t *sessions) fairShare() int {
	sizes := make([]int, 0, len(t.byID))
	for e := t.order.Front(); e != nil; e = e.Next() {
		sizes = append(sizes, e.Value.(*session).countedBytes())
	}
	slices.Sort(sizes)
	room := keptResultBytes
	for i, size := range sizes {
		if share := room / (len(sizes) - i); size > share {
			return share
		}
		room -= size
	}
	return keptResultBytes
}

// countedBytes returns the size of the session's results that count toward maxResultBytes.
func (s *session) countedBytes() int { return sizeOfResults(s.answers[len(s.extra()):]) }

func sizeOfResults(answers []answer) (total int) {
	for i := range answers {
		total += answers[i].result.bytes()
	}
	return total
}

func (t *sessions) forgetResultsOf(s *session) {
	for i := range s.answers {
		t.bytes -= s.answers[i].result.bytes()
		s.answers[i].result = result{}
	}
}
