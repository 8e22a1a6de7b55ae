package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// This file makes it safe to roll back a canary, a member that was upgraded before the others. The new release may have
// dropped a field of the state, or may store a field that the old release can't read. In either case the canary refuses
// to take snapshots. Its last snapshot therefore stays usable by the old release, which can restore it and replay the
// log.

// Others lists the members that run a release of the application with other commands or types than this
// member's. It is immutable.
type Others struct {
	list   []otherProgram
	voters int // number of voters in the whole group
	own    *schema
	// recorded is true if the configuration has the schema own.
	recorded bool
}

type otherProgram struct {
	*schema
	members []raft.PeerID
	voters  int
	// earlier is true if this release of the application appeared in the group before the local member's release, and
	// so counts as older.
	earlier bool
}

// othersIn returns the members whose application has different commands or types from this member's, grouped by
// schema. The result is empty if self, this member's ID, is "", as in some tests.
func (all *Catalog) othersIn(conf *raft.Configuration, self raft.PeerID) Others {
	if self == "" {
		return Others{}
	}
	others, earlier := Others{voters: len(conf.Voters), own: all.own}, true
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
	others.recorded = !earlier
	return others
}

// isCanary reports whether the program s is known to be newer than this member's, and to run on at most half of the voters.
func (o Others) isCanary(s *schema) bool {
	return o.recorded && !slices.ContainsFunc(o.list, func(p otherProgram) bool {
		return p.data == s.data && (p.earlier || 2*p.voters > o.voters)
	})
}

// Exist reports whether any member runs another program.
func (o Others) Exist() bool { return len(o.list) > 0 }

// CheckSaved keeps an application upgrade reversible. It rejects a snapshot or digest if at least half of the voters
// run older releases that are incompatible with the state.
//
// It requires half, so that one dead member can't block log compaction forever. It ignores newer releases, so that the
// first upgraded member can't block the others' snapshots. The state is nil if its own Snapshot method writes it.
func (o Others) CheckSaved(ctx context.Context, state *pack.Draft, events []FeedEvents, digest bool) error {
	against := 0
	for _, p := range o.list {
		if !p.earlier {
			continue
		}
		head := wire.SnapshotHead{OwnCodec: o.own.flags&flagOwnCodec != 0, OwnSnapshot: o.own.flags&flagOwnSnapshot != 0}
		err := p.checkState(ctx, head, state)
		if err == nil {
			err = p.checkEvents(events)
		}
		// Refuse to hash a state that any older member can't decode. That member's hash would differ, and it would
		// wrongly be reported as diverged.
		incomparable := digest && err != nil && state != nil
		if err == nil {
			err = o.own.checkKeeps(p.schema, events)
		}
		if err == nil {
			continue
		}
		against += p.voters
		if incomparable || 2*against >= o.voters {
			return fmt.Errorf("typed: %w: the state is not compatible with the earlier program of %v: %w; go on "+
				"with the upgrade if that is meant, or else roll this member back", raft.ErrVersion,
				p.members, err)
		}
	}
	return nil
}

// Canary describes a member that was upgraded before half of the voters. A canary on disk must go on with its
// checkpoints. So it marks them instead, and after a rollback the older release gets the state from the leader if it
// can't use them.
type Canary struct {
	Is bool
	// OnlyFor is the hash of the canary's schema if it drops data that the older releases store. Its state is then
	// readable, but incomplete for any other release.
	OnlyFor string
}

// IsCompleteFor reports whether a state with this mark has all the data that the catalog's program stores.
func (c Canary) IsCompleteFor(all *Catalog) bool {
	// A checkpoint that release 9 has stored names the short form of its schema.
	return c.OnlyFor == "" || c.OnlyFor == idOf(all.own.data) || c.OnlyFor == idOf(all.short)
}

// Canary returns the mark for a checkpoint of this member, whose state has the given events.
func (o Others) Canary(events []FeedEvents) (c Canary) {
	earlier, storeMore := 0, 0
	for _, p := range o.list {
		if !p.earlier {
			continue
		}
		earlier += p.voters
		if o.own.checkKeeps(p.schema, events) != nil {
			storeMore += p.voters
		}
	}
	c.Is = earlier > 0 && 2*earlier >= o.voters
	if storeMore > 0 && 2*storeMore >= o.voters {
		c.OnlyFor = idOf(o.own.data)
	}
	return c
}

// CheckBackup returns an error if some member runs a release of the application that could not restore the given
// backup.
func (o Others) CheckBackup(head wire.SnapshotHead, state *pack.Draft, events []FeedEvents) error {
	for _, p := range o.list {
		if err := cmp.Or(p.checkState(context.Background(), head, state), p.checkEvents(events)); err != nil {
			return fmt.Errorf("typed: %w: the program of %v could not restore the backup: %w",
				raft.ErrVersion, p.members, err)
		}
	}
	return nil
}

// checkState returns an error if a member with schema s could not restore a snapshot with the given head and
// state. The state is nil if a custom Snapshot method writes it.
func (s *schema) checkState(ctx context.Context, head wire.SnapshotHead, state *pack.Draft) error {
	switch {
	case head.OwnSnapshot && s.flags&flagOwnSnapshot == 0:
		return errors.New("its state has no method Restore")
	case head.OwnSnapshot:
		return nil
	case head.OwnCodec != (s.flags&flagOwnCodec != 0):
		return wire.ErrOtherCodec
	case s.unknown.Has(nil):
		return errUnknownType
	}
	return s.outline.CheckDraft(ctx, nil, state)
}
