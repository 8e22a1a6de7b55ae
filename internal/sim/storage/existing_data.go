package storage

import (
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/register"
	"github.com/jraft-go/jraft/raft"
)

// ReplaceWithData gives a member that is down the disk of a founder with Options.FirstIndex 2. The founder's state has the
// given hash, which is 0 for an empty state.
func (d *Disk) ReplaceWithData(first raft.Configuration, hash uint64) {
	d.empty()
	s, start, state := d.snapshots, message.EmptyStart(first, 2), register.NewMachine(d.env.Swarm.Keys)
	state.Hash, s.existingData = hash, start.Last.Index
	saver, err := state.Snapshot()
	s.expect("pin the existing data", err)
	files, err := s.openIn(d.FS)
	s.expect("open the snapshots", err)
	v := s.newSave(apply.Cut{Saver: saver})
	v.w, err = files.Create(start)
	s.expect("create the first snapshot", err)
	for _, step := range v.steps[1:] {
		s.expect("save the existing data", step())
	}
	d.beginWith(*member.FirstWriteAfter(start, d.env.group(), raft.Incarnation{ID: d.env.ID, Number: d.incarnation()}))
}
