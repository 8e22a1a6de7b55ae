package member

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Installed keeps the readers of installed snapshots until the core has decided whether to restore them. An open reader
// keeps its snapshot from being removed, even if a newer snapshot has replaced it.
type Installed struct{ readers []snapshot.Reader }

// Add keeps the reader of a downloaded snapshot until the Raft core has decided whether to restore the snapshot.
func (i *Installed) Add(r snapshot.Reader) { i.readers = append(i.readers, r) }

// Take removes and returns the reader of the snapshot that ends at the given entry, or nil if there is none.
func (i *Installed) Take(last raft.LogID) snapshot.Reader {
	at := slices.IndexFunc(i.readers, func(r snapshot.Reader) bool { return r.Meta().Last == last })
	if at < 0 {
		return nil
	}
	r := i.readers[at]
	i.readers = slices.Delete(i.readers, at, at+1)
	return r
}

// Rest removes and returns the readers of all snapshots that were not restored, for the caller to close. Call it only
// when the Raft core has no more output, because an output may still ask to restore one of them.
func (i *Installed) Rest() []snapshot.Reader {
	rest := i.readers
	i.readers = nil
	return rest
}
