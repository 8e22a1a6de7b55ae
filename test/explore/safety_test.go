package explore

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// past is what the checks of safety remember of a run.
type past struct {
	committed  int32              // the number of a history
	commitTerm uint8              // in which its last entry was committed
	leaders    [maxTerm + 1]uint8 // by term: the member plus one; 0: there was none
	reads      [len(ids)]readFloors
	forks      forkPast
}

// history is a series of committed entries, from the first on.
type history struct {
	entries        []raft.Entry
	configurations []raft.Configuration // in these
}

func (h *history) last() (id raft.LogID) {
	if n := len(h.entries); n > 0 {
		id = h.entries[n-1].ID()
	}
	return id
}

// has reports whether the history has an entry with that term and index.
func (h *history) has(id raft.LogID) bool {
	return id.Index == 0 || (id.Index <= h.last().Index && h.entries[id.Index-1].ID() == id)
}

// agrees reports whether a log is the same as the history, up to an index that both reach.
func (h *history) agrees(log *disk, upTo raft.Index) bool {
	if upTo <= log.base.Index {
		return h.has(log.base)
	}
	same := func(a, b raft.Entry) bool { return a.ID() == b.ID() && bytes.Equal(a.Data, b.Data) }
	return h.has(log.base) &&
		slices.EqualFunc(log.between(log.base.Index+1, upTo), h.entries[log.base.Index:upTo], same)
}

// safety checks the properties of Figure 3 of the Raft paper, and reads.
type safety struct {
	histories []*history // by number
	longer    map[extension]int32
	served    map[[2]*state]raft.Index
}

// extension is a history with one more entry.
type extension struct {
	history int32
	term    raft.Term
	data    string
}

func newSafety() *safety {
	return &safety{
		histories: []*history{{}}, longer: map[extension]int32{}, served: map[[2]*state]raft.Index{},
	}
}

// extend returns the number of a history with one more entry.
func (s *safety) extend(number int32, e raft.Entry) int32 {
	x := extension{number, e.Term, string(e.Data)}
	if s.longer[x] == 0 {
		entries := append(slices.Clip(s.histories[number].entries), e)
		s.longer[x] = int32(len(s.histories))
		s.histories = append(s.histories, &history{entries, configurations(entries)})
	}
	return s.longer[x]
}

// observe adds the new state of member i to the past, and returns what it violates.
func (s *safety) observe(p *past, i int, m *state) (fault string) {
	if m.broken != "" {
		return "an assertion fails: " + m.broken
	}
	h := s.histories[p.committed]
	length, log := h.last().Index, m.log.withGap().withUnexplainedGap(h)
	if log.base.Index > length {
		log = log.withSkipped(h)
	}
	if !h.agrees(&log, min(m.Committed, length)) {
		return fmt.Sprintf("State Machine Safety: %s commits other entries than were committed", m.id)
	}
	if m.Committed > length {
		for _, e := range log.between(length+1, m.Committed) {
			p.committed, p.commitTerm = s.extend(p.committed, e), uint8(m.Term)
		}
	}
	if fault := p.reads[i].observe(m, length); fault != "" || !m.leads() {
		return fault
	}
	if other := p.leaders[m.Term]; other != 0 && other != uint8(i+1) {
		return fmt.Sprintf("Election Safety: %s and %s lead term %d", ids[other-1], m.id, m.Term)
	}
	p.leaders[m.Term] = uint8(i + 1)
	if uint8(m.Term) > p.commitTerm && (m.Last.Index < length || !h.agrees(&log, length)) {
		return fmt.Sprintf("Leader Completeness: %s leads term %d without all committed entries",
			m.id, m.Term)
	}
	return ""
}

// checkReads checks the reads that could be served now: by a lease, or with one other member.
func (s *safety) checkReads(members []*state, committed *history) (fault string) {
	for _, m := range members {
		for _, other := range members {
			if !m.leads() || other == m {
				continue
			}
			if m.now < m.leaseEnd && other.leads() && other.Term > m.Term {
				return fmt.Sprintf("leases: %s leads while %s holds a lease", other.id, m.id)
			}
			if m.Committed >= committed.last().Index {
				continue
			}
			if i := s.readIndex(m, other); i != 0 && i < committed.last().Index {
				return fmt.Sprintf("reads: %s confirms a stale read with %s", m.id, other.id)
			}
		}
	}
	return ""
}

// readIndex returns the index at which a leader serves a read if it reaches only one other member;
// 0: it serves none.
func (s *safety) readIndex(leader, other *state) raft.Index {
	pair := [2]*state{leader, other}
	if _, known := s.served[pair]; !known {
		n := connect(pair[:])
		n[0].readIndex = 0
		n[0].read()
		n.settle(n[0])
		s.served[pair] = n[0].readIndex
	}
	return s.served[pair]
}
