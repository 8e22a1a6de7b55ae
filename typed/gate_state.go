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

// A canary is a member that is upgraded before the others. It applies the same commands, but its state type may lack a
// field, or have a field that the others can't read. The canary must not save such a state in a snapshot. A rollback
// then restores the last snapshot of the earlier program, and replays the log.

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

// otherPrograms returns the other programs in a configuration. There are none for a machine without a member.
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

// checkSaved returns an error if a state must not be saved or compared, because at least half of the voters run earlier
// programs that are incompatible with it. Fewer than half are ignored, because otherwise one lost member would keep the
// others from compacting their logs. Later programs are ignored too, so that a member which is upgraded first blocks
// nobody.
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
		// Even one member that can't encode this state would seem to have diverged.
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

// checkState returns why a program with this schema could not restore a snapshot with those flags.
// The state is nil if it has saved itself.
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
