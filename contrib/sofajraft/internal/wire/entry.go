package wire

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/raft"
)

// ErrUntranslatable is wrapped by errors about entries that sofa-jraft can't represent. Such an entry must never be
// sent, because a sofa-jraft follower that receives one stops answering entries.
var ErrUntranslatable = errors.New("entry can't be translated")

// maxNumber is an upper bound on terms and indexes, as in package transport.
const maxNumber = 1 << 62

// ParseLogID converts a term and an index from a sofa-jraft message to a LogID. It fails if they are out of range.
func ParseLogID(term, index int64) (raft.LogID, error) {
	if term < 0 || index < 0 || term >= maxNumber || index >= maxNumber || (index == 0 && term != 0) {
		return raft.LogID{}, fmt.Errorf("%w: no entry has term %d and index %d", ErrMalformed, term,
			index)
	}
	return raft.LogID{Term: raft.Term(term), Index: raft.Index(index)}, nil
}

// FormatEntries adds entries to a request. It always makes r.Data non-nil, so that the request is not taken for a
// heartbeat.
func FormatEntries(r *AppendEntriesRequest, entries []raft.Entry) error {
	bytes := 0
	for i := range entries {
		bytes += len(entries[i].Data)
	}
	r.Data = make([]byte, 0, bytes)
	r.Entries = make([]EntryMeta, len(entries))
	for i := range entries {
		e, m := &entries[i], &r.Entries[i]
		m.Term = int64(e.Term)
		length := int64(0)
		m.DataLen = &length
		switch e.Kind {
		case raft.EntryNoop:
			m.Type = typeNoop
		case raft.EntryCommand:
			m.Type, length = typeCommand, int64(len(e.Data))
			r.Data = append(r.Data, e.Data...)
		case raft.EntryConfiguration:
			m.Type = typeConfiguration
			c, err := raft.DecodeConfiguration(e.Index, e.Data)
			if err == nil {
				m.Peers, m.OldPeers, m.Learners, err = formatConfiguration(&c)
			}
			if err != nil {
				return fmt.Errorf("%w: configuration at index %d: %w", ErrUntranslatable, e.Index, err)
			}
		default:
			return fmt.Errorf("%w: sofa-jraft has no entries of kind %d, as at index %d", ErrUntranslatable,
				e.Kind, e.Index)
		}
	}
	return nil
}

// ParseEntries returns the entries of a request. They share no memory with it.
func ParseEntries(r *AppendEntriesRequest) ([]raft.Entry, error) {
	prev, err := ParseLogID(r.PrevLogTerm, r.PrevLogIndex)
	if err != nil || len(r.Entries) == 0 {
		return nil, err
	}
	entries := make([]raft.Entry, len(r.Entries))
	slab := make([]byte, 0, raft.FrameHead*len(entries)+len(r.Data)) // one allocation for all commands
	data := r.Data
	for i := range r.Entries {
		m := &r.Entries[i]
		e := raft.Entry{Index: prev.Index + 1, Term: raft.Term(m.Term), Kind: raft.EntryCommand}
		if _, err := ParseLogID(m.Term, int64(e.Index)); err != nil {
			return nil, err
		}
		if e.Term < prev.Term || m.Term > r.Term {
			return nil, fmt.Errorf("%w: entry %v after %v in term %d", ErrMalformed, e.ID(), prev, r.Term)
		}
		if n := m.DataLen; n != nil {
			if *n < 0 || *n > int64(len(data)) {
				return nil, fmt.Errorf("%w: entry %v has %d bytes of %d", ErrMalformed, e.ID(), *n, len(data))
			}
			e.Data, data = data[:*n], data[*n:]
		}
		switch m.Type {
		case typeNoop:
			e.Kind = raft.EntryNoop
		case typeCommand:
		case typeConfiguration:
			c, err := ParseConfiguration(m.Peers, m.OldPeers, m.Learners)
			if err != nil {
				return nil, fmt.Errorf("%w: entry %v: %w", ErrMalformed, e.ID(), err)
			}
			e.Kind, e.Data = raft.EntryConfiguration, raft.EncodeConfiguration(c)
		default:
			return nil, fmt.Errorf("%w: entry %v has type %d", ErrMalformed, e.ID(), m.Type)
		}
		slab = e.Encode(slab)
		entries[i], prev = e, e.ID()
	}
	return entries, nil
}
