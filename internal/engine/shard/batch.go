package shard

import (
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Batch collects the writes for one call of [logmanager.Store].Write. The zero value is empty.
type Batch[M any] struct {
	Writes  []logmanager.Write
	Members []M   // Members[i] is notified when Writes[i] is durable
	Bytes   int64 // the total encoded size of the entries

	entries []raft.Entry // the backing array of the writes' Entries
}

// Add appends a write. It copies the slice of entries, because the core modifies its own slice when it truncates the
// log.
func (b *Batch[M]) Add(m M, w logmanager.Write) {
	from := len(b.entries)
	b.entries = append(b.entries, w.Entries...)
	w.Entries = b.entries[from:len(b.entries):len(b.entries)]
	b.Writes, b.Members = append(b.Writes, w), append(b.Members, m)
	for i := range w.Entries {
		b.Bytes += int64(w.Entries[i].FrameBytes())
	}
}

// Take moves the writes of another batch to the end of b.
func (b *Batch[M]) Take(from *Batch[M]) {
	if len(b.Writes) == 0 {
		*b, *from = *from, *b
		return
	}
	for i := range from.Writes {
		b.Add(from.Members[i], from.Writes[i])
	}
	from.Reset()
}

// Admitter is a log store for many groups that can remove invalid writes from a batch. Without that step, one group's
// invalid write would fail the store for all groups.
type Admitter interface {
	Admit(batch []logmanager.Write, refuse func(*logmanager.Write, error)) []logmanager.Write
}

// Admit removes the writes that the store rejects from the batch. It reports each affected member to the callback, and
// that member must stop.
func (b *Batch[M]) Admit(s Admitter, refused func(M, error)) {
	// members maps each group to its member, so that b.Members can be rebuilt after writes are removed. It is filled at
	// the first rejection, before the store has moved any write, so b.Writes[i] still belongs to b.Members[i].
	var members map[raft.GroupID]M
	admitted := s.Admit(b.Writes, func(w *logmanager.Write, err error) {
		if members == nil {
			members = map[raft.GroupID]M{}
			for i := range b.Writes {
				members[b.Writes[i].Group] = b.Members[i]
			}
		}
		refused(members[w.Group], err)
	})
	if members == nil {
		return
	}
	clear(b.Members)
	b.Writes, b.Members = admitted, b.Members[:0]
	for i := range admitted {
		b.Members = append(b.Members, members[admitted[i].Group])
	}
}

// Reset empties the batch, and keeps its memory.
func (b *Batch[M]) Reset() {
	clear(b.Writes)
	clear(b.Members)
	clear(b.entries)
	*b = Batch[M]{Writes: b.Writes[:0], Members: b.Members[:0], entries: b.entries[:0]}
}
