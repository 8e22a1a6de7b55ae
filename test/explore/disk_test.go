package explore

import (
	"slices"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// disk is a member's directory. It is a value: no method changes memory that a copy shares.
type disk struct {
	hard    raft.HardState
	base    raft.LogID
	entries []raft.Entry // after base

	newest, older raft.SnapshotMeta // snapshots; zero: there is none
	damaged       raft.SnapshotMeta // a newer one than these, of which only the manifest can be read
}

// newDisk returns an empty directory after the first start, with the first peers if there are any.
func newDisk(incarnation uint64, first raft.Configuration) (d disk) {
	w, _ := logmanager.InitialWrite(group, &logmanager.Stored{}, first, incarnation)
	d.write(w)
	return d
}

func (d *disk) write(w logmanager.Write) {
	if w.HardState != nil {
		d.hard = *w.HardState
	}
	if w.Reset != (raft.LogID{}) {
		d.base, d.entries = w.Reset, nil
	}
	if w.Truncate != 0 {
		d.entries = d.between(d.base.Index+1, w.Truncate-1)
	}
	d.entries = append(slices.Clip(d.entries), w.Entries...)
	if w.Compact > d.base.Index {
		gone := d.between(d.base.Index+1, w.Compact)
		d.base, d.entries = gone[len(gone)-1].ID(), d.entries[len(gone):]
	}
}

// between returns the entries from lo to hi.
func (d *disk) between(lo, hi raft.Index) []raft.Entry {
	return slices.Clip(d.entries[lo-d.base.Index-1 : hi-d.base.Index])
}

// stored returns what a store reports when it is opened.
func (d *disk) stored() logmanager.Stored {
	s := logmanager.Stored{HardState: d.hard, Base: d.base, Last: d.base}
	for _, e := range d.entries {
		if len(s.Runs) == 0 || e.Term != s.Last.Term {
			s.Runs = append(s.Runs, logmanager.Run{First: e.Index, Term: e.Term})
		}
		if e.Kind == raft.EntryConfiguration {
			s.Configurations = append(s.Configurations, e)
		}
		s.Last = e.ID()
	}
	return s
}

// publish adds a snapshot. The one before it stays.
func (d *disk) publish(s raft.SnapshotMeta) {
	if s.Last.Index > d.newest.Last.Index {
		d.newest, d.older = s, d.newest
	}
	if s.Last.Index >= d.damaged.Last.Index {
		d.damaged = raft.SnapshotMeta{}
	}
}

// loseSnapshot removes the newest snapshot without a trace, as a damaged manifest does.
func (d *disk) loseSnapshot() { d.newest, d.older = d.older, raft.SnapshotMeta{} }

// damageSnapshot makes the state in the newest snapshot unreadable.
func (d *disk) damageSnapshot() {
	d.damaged = d.newest
	d.loseSnapshot()
}

// configurations returns those in a series of entries.
func configurations(entries []raft.Entry) (list []raft.Configuration) {
	for _, e := range entries {
		if e.Kind == raft.EntryConfiguration {
			list = append(list, must(raft.DecodeConfiguration(e.Index, e.Data)))
		}
	}
	return list
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
