package sim

import (
	"testing"

	"github.com/jraft-go/jraft/internal/sim/storage"
)

// The disks of all hosts fill up, and no group would take a snapshot by its policy. The hosts make
// room by themselves: the group that has filled the log drops even its trailing entries.
func TestScenarioHostsMakeRoom(t *testing.T) {
	w := calmHosts(3)
	for i := range w.Groups {
		g := &w.Groups[i]
		g.SegmentBytes, g.ValueBytes, g.Limits.TrailingEntries = 2048, 2048, 1000
	}
	playOnHosts(t, w, func(s *site) {
		busy := s.first()
		for range 10 {
			busy.writeTo(busy.leader(), commands{n: 2, bytes: 1500})
			s.elapse(s.election / 2)
		}
		filled := busy.history.Commit()
		for _, h := range s.hosts {
			h.volume.SetSpace(0)
			h.volume.Reclaim()
		}
		s.elapse(noticeTimeouts * s.election)
		for _, m := range busy.members {
			busy.check(m.Status.First > filled, storage.Bounded,
				"m%d keeps the entries from %d to %d on a full disk", m.Index, m.Status.First,
				m.Status.Last.Index)
		}
	})
}

// A quiet group has too many entries to be moved, and would keep them all. They hold the oldest
// segment while another group fills the log, so its hosts ask it for a snapshot, and it sheds them.
func TestScenarioHostsAskAQuietGroupToCompact(t *testing.T) {
	w := calmHosts(2)
	for i := range w.Groups {
		w.Groups[i].SegmentBytes, w.Groups[i].ValueBytes = 2048, 2048
	}
	w.Groups[0].SnapshotEvery, w.Groups[1].Limits.TrailingEntries = 3, 1000
	w.Groups[1].Limits.TrailingBytes = 1 << 20
	playOnHosts(t, w, func(s *site) {
		busy, quiet := s.groups[0], s.groups[1]
		quiet.writeTo(quiet.leader(), commands{n: 6, bytes: 500})
		s.elapse(s.election)
		written := quiet.history.Commit()
		for range 20 {
			busy.writeTo(busy.leader(), commands{n: 2, bytes: 1500})
			s.elapse(s.election / 2)
		}
		for _, m := range quiet.members {
			quiet.check(m.Status.First > written, storage.Bounded,
				"m%d keeps the entries from %d on, which are in the way", m.Index, m.Status.First)
		}
	})
}

// A full disk may have no room for another snapshot. The group then still drops the entries that its last snapshot covers,
// because they can keep the log of all groups from shrinking.
func TestHostsMakeRoomWithoutANewSnapshot(t *testing.T) {
	w := calmHosts(2)
	for i := range w.Groups {
		g := &w.Groups[i]
		g.SegmentBytes, g.ValueBytes, g.Limits.TrailingEntries, g.Limits.TrailingBytes = 2048, 2048, 1000, 1<<20
	}
	w.Groups[0].SnapshotEvery, w.Groups[0].Limits.TrailingEntries = 3, 0
	playOnHosts(t, w, func(s *site) {
		busy, quiet := s.groups[0], s.groups[1]
		quiet.writeTo(quiet.leader(), commands{n: 6, bytes: 500})
		s.elapse(s.election)
		covered := quiet.history.Commit()
		for _, m := range quiet.members {
			m.snapshots.Request()
		}
		s.elapse(s.election)
		for _, m := range quiet.members {
			m.snapshots.Held = true
		}
		quiet.writeTo(quiet.leader(), commands{n: 1, bytes: 10})
		for range 20 {
			busy.writeTo(busy.leader(), commands{n: 2, bytes: 1500})
			s.elapse(s.election / 2)
		}
		for _, m := range quiet.members {
			quiet.check(m.Status.First == covered+1, storage.Bounded,
				"m%d keeps the entries from %d on, and its snapshot ends with %d", m.Index, m.Status.First, covered)
			m.snapshots.Release()
		}
	})
}
