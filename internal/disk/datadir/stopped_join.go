package datadir

import (
	"slices"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/raft"
)

// This file joins the logs of a group's replicas. After replicas have moved, no single directory may have all entries since
// a backup.

// piece is a range of a joined log, and the replica that has its entries.
type piece struct {
	from *Stopped
	logarchive.Part
}

// Join returns a copy of each replica of one group, with its own snapshots and states, but with one log that is made of all
// their logs. That log ends like the most up-to-date one, which has every committed entry that any of the others has.
// No replica may have a LogError. The caller closes the originals, and not the copies.
func Join(replicas []*Stopped) (copies []*Stopped) {
	newest := replicas[0]
	var all []piece
	for _, s := range replicas {
		if newest.Last.Less(s.Last) || (newest.Last == s.Last && newest.HasMovedAway) {
			newest = s
		}
		for _, p := range s.Parts {
			all = append(all, piece{s, p})
		}
	}
	pieces, parts := joinBackward(piece{newest, newest.Parts[len(newest.Parts)-1]}, all)
	for _, s := range replicas {
		joined, report := *s, *s.Report
		report.Base, report.First = parts[0].Base, parts[0].Base.Index+1
		report.Last, report.Configuration = newest.Last, newest.Configuration
		joined.Report, joined.Parts, joined.pieces = &report, parts, pieces
		joined.HasMovedAway = newest.HasMovedAway
		copies = append(copies, &joined)
	}
	return copies
}

// joinBackward returns the pieces that lead up to the last one, and the ranges without a hole that they form, oldest first.
func joinBackward(last piece, all []piece) (pieces []piece, parts []logarchive.Part) {
	pieces, parts = []piece{last}, []logarchive.Part{last.Part}
	for {
		next := pieces[0]
		if i := slices.IndexFunc(all, next.continues); i >= 0 {
			p := all[i]
			p.Last = next.Base.Index
			parts[0].Base, parts[0].Committed = p.Base, max(parts[0].Committed, next.Base.Index)
			pieces = slices.Insert(pieces, 0, p)
			continue
		}
		p, ok := newestBefore(next.Base.Index, all)
		if !ok {
			return pieces, parts
		}
		pieces, parts = slices.Insert(pieces, 0, p), slices.Insert(parts, 0, p.Part)
	}
}

// continues reports whether the entries of a piece that begins earlier lead to p. By Raft's Log Matching Property, they do if
// both logs have one entry in common. Matching indexes are not enough, because a deposed leader has entries that were replaced.
func (p piece) continues(earlier piece) bool {
	if earlier.Base.Index >= p.Base.Index {
		return false
	}
	common := p.Base
	if common.Term == 0 {
		common = p.idAt(p.Base.Index + 1)
	}
	return common.Term != 0 && earlier.idAt(common.Index) == common
}

// newestBefore cuts the pieces off before an index, and returns the most up-to-date one.
func newestBefore(end raft.Index, all []piece) (best piece, ok bool) {
	for _, p := range all {
		p.Last = min(p.Last, max(end, 1)-1)
		p.Committed = min(p.Committed, p.Last)
		if p.Last > p.Base.Index && (!ok || best.idAt(best.Last).Less(p.idAt(p.Last))) {
			best, ok = p, true
		}
	}
	return best, ok
}

// idAt returns the ID of an entry. Its term is 0 if p lacks the entry, or can't read it.
func (p piece) idAt(i raft.Index) raft.LogID {
	id := raft.LogID{Index: i}
	_ = p.entries(i, i, func(e *raft.Entry) error {
		id = e.ID()
		return nil
	})
	return id
}

func (p piece) entries(first, last raft.Index, visit func(*raft.Entry) error) error {
	return p.from.Entries(max(first, p.Base.Index+1), min(last, p.Last), visit)
}

func (s *Stopped) joinedEntries(first, last raft.Index, visit func(*raft.Entry) error) error {
	for _, p := range s.pieces {
		if err := p.entries(first, last, visit); err != nil {
			return err
		}
	}
	return nil
}

func (s *Stopped) joinedCount(first, last raft.Index) (n int64) {
	for _, p := range s.pieces {
		n += p.from.Count(max(first, p.Base.Index+1), min(last, p.Last))
	}
	return n
}
