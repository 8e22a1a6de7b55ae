package shard

import (
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// Batch is the writes for one call of [logmanager.Store].Write. The zero value is empty.
type Batch[M any] struct {
	Writes  []logmanager.Write
	Members []M   // Members[i] is to be told when Writes[i] is durable
	Bytes   int64 // of the entries' frames

	entries []raft.Entry // what the writes refer to
}

// Add appends a write. It copies the slice of entries, because the core changes its own when it
// truncates the log.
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

// Reset empties the batch, and keeps its memory.
func (b *Batch[M]) Reset() {
	clear(b.Writes)
	clear(b.Members)
	clear(b.entries)
	*b = Batch[M]{Writes: b.Writes[:0], Members: b.Members[:0], entries: b.entries[:0]}
}
