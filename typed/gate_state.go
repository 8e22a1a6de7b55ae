package typed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file makes it safe to downgrade a member that was upgraded before the others (a canary). The canary's state type
// may lack a field, or have a field that the older program can't read. The canary takes no snapshot of such an
// incompatible state. So after a downgrade, the older program can restore its last snapshot, and replay the log.

// otherPrograms lists the members of a group whose schemas differ from this member's. It is immutable.
type otherPrograms struct {
	list   []otherProgram
	voters int // number of voters in the whole group
	own    *schema
}

type otherProgram struct {
	*schema
	members []raft.PeerID
	voters  int
	earlier bool // this program was in the group before this member's program
}

// otherPrograms returns the members in conf whose schemas differ from this member's, grouped by schema. The result is
// empty if self is "", which means that no member runs the state machine.
func (all *schemas) otherPrograms(conf *raft.Configuration, self raft.PeerID) otherPrograms {
	if self == "" {
		return otherPrograms{}
	}
	others, earlier := otherPrograms{voters: len(conf.Voters), own: all.own}, true
	for _, noted := range conf.Schemas {
		s := all.find(noted.Data)
		earlier = earlier && s != all.own
		p := otherProgram{schema: s, earlier: earlier}
		p.members = slices.DeleteFunc(slices.Clone(noted.Members),
			func(id raft.PeerID) bool { return id == self })
		for _, v := range conf.Voters {
			if slices.Contains(p.members, v.ID) {
				p.voters++
			}
		}
		if s != nil && s != all.own && len(p.members) > 0 {
			others.list = append(others.list, p)
		}
	}
	return others
}

// checkSaved returns an error if no snapshot or digest of the state may be written, because at least half of the voters
// run older programs that are incompatible with the state. A smaller minority does not prevent snapshots, or one lost
// member could keep the others from compacting their logs. Newer programs are ignored, so that the first upgraded
// member blocks nobody.
func (o otherPrograms) checkSaved(ctx context.Context, state fsm.Saver, events []feedEvents, digest bool) error {
	encoded, _ := state.(encodedState)
	against := 0
	for _, p := range o.list {
		if !p.earlier {
			continue
		}
		err := p.checkState(ctx, o.own.flags, encoded.draft)
		if err == nil {
			err = p.checkEvents(events)
		}
		// Refuse a digest if even one older member can't represent this state. That member's digest would differ, so it
		// would seem to have diverged.
		incomparable := digest && err != nil && encoded.draft != nil
		if err == nil {
			err = o.own.checkKeeps(p.schema, events)
		}
		if err == nil {
			continue
		}
		if against += p.voters; incomparable || 2*against >= o.voters {
			return fmt.Errorf("typed: %w: the state is not compatible with the earlier program of %v: %w; go on "+
				"with the upgrade if that is meant, or else roll this member back", raft.ErrVersion,
				p.members, err)
		}
	}
	return nil
}

// checkBackup returns an error unless every member could restore a state.
func (o otherPrograms) checkBackup(flags byte, state []byte, events []feedEvents) error {
	for _, p := range o.list {
		if err := cmp.Or(p.checkState(context.Background(), flags, pack.Finished(state)), p.checkEvents(events)); err != nil {
			return fmt.Errorf("typed: %w: the program of %v could not restore the backup: %w",
				raft.ErrVersion, p.members, err)
		}
	}
	return nil
}

// checkState returns an error if a program with the schema s could not restore a snapshot with the given header flags
// and state. state is nil if the user's own Snapshot method writes the snapshot.
func (s *schema) checkState(ctx context.Context, flags byte, state *pack.Draft) error {
	switch {
	case flags&flagExpiry != 0 && !s.knowsControl():
		return errNoExpiry
	case flags&flagOwnSnapshot != 0 && s.flags&flagOwnSnapshot == 0:
		return errors.New("its state has no method Restore")
	case flags&flagOwnSnapshot != 0:
		return nil
	case flags&flagOwnCodec != s.flags&flagOwnCodec:
		return errOtherCodec
	}
	return s.outline.CheckDraft(ctx, nil, state)
}
