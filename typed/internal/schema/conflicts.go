package schema

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// Two programs conflict if they can't share a log at all: they order the same values differently, use different
// codecs, or have unrelated types in a command's argument. Refusing commands would then stop the whole group. So the
// program of most voters prevails, and members with the other one stop before they apply anything; see
// internal/core/metadata/program_conflict.go.

// orderingNames returns the two names under which a schema lists an ordering. Only the second has the definition.
func orderingNames(o statetype.Ordering) (named, defined string) {
	return wire.OwnPrefix + o.Name, wire.OwnPrefix + o.Name + "=" + o.Definition
}

var (
	errCodecs  = errors.New("only one of two releases has the option typed.Codec; another codec needs a new group")
	errRetyped = errors.New("a field with another type needs a new name, or a new command")
)

// conflictWith returns an error if this program conflicts with the one that has the schema s. An ordering that only one
// of them has is no conflict.
func (all *Catalog) conflictWith(s *schema) error {
	if s.flags&flagOwnCodec != all.own.flags&flagOwnCodec {
		return errCodecs
	}
	// Only an application's own codec knows which types it can convert.
	if !all.program.OwnCodec {
		for _, name := range slices.Sorted(maps.Keys(all.program.Commands)) {
			if all.own.outline.Retypes([]byte(name), s.outline) {
				return fmt.Errorf("two releases differ in a type in the argument of %q; %w", name, errRetyped)
			}
		}
	}
	// A definition has only the names of fields. Their types matter too: a nil pointer has no key, but "" has one.
	hasOtherType := func(path []string) bool {
		ours, _ := all.own.outline.Layout(path)
		theirs, found := s.outline.Layout(path)
		return found == pack.FieldFound && ours != theirs
	}
	for _, o := range all.orderings {
		named, defined := orderingNames(o)
		if s.outline.Has([]byte(named)) && (!s.outline.Has([]byte(defined)) || slices.ContainsFunc(o.Fields, hasOtherType)) {
			return fmt.Errorf("two releases differ in the fields of the %s, or in their types; a changed index needs a "+
				"new name, and changed keys need a new Map", o.Name)
		}
	}
	return nil
}

// tally counts the voters whose programs conflict with this one, and those whose programs don't. A voter that has
// reported no schema is in neither count.
type tally struct {
	voters, agree, against int
	// conflict is the first conflict in the configuration, and withOldest is true if it is with the oldest program.
	conflict   error
	withOldest bool
}

// tally counts the voters of full, a configuration without a witness.
func (all *Catalog) tally(full *raft.Configuration) tally {
	t := tally{voters: len(full.Voters)}
	for i, noted := range full.Schemas {
		count := &t.agree
		if s := all.find(noted.Data); s != nil && s.conflict != nil {
			count = &t.against
			if t.conflict == nil {
				t.conflict, t.withOldest = s.conflict, i == 0
			}
		}
		for _, v := range full.Voters {
			if slices.Contains(noted.Members, v.ID) {
				*count++
			}
		}
	}
	return t
}

func (t tally) loses() bool {
	return 2*t.against > t.voters || (2*t.against == t.voters && t.withOldest)
}

// prevails is false, without this program losing, while too few voters of a new group have reported their schemas.
func (t tally) prevails() bool { return 2*t.agree >= t.voters && !t.loses() }

// CheckProgram returns an error if this program must apply no entries of a log whose newest configuration is c.
func (all *Catalog) CheckProgram(c *raft.Configuration) error {
	full := withoutWitness(*c)
	if t := all.tally(&full); t.loses() {
		return fmt.Errorf("typed: %w: this program conflicts with the group's: %w. The data is intact: run the group's "+
			"release again", raft.ErrFormat, t.conflict)
	}
	return nil
}

// unfilledIndexes returns the unique indexes with a field that is zero in all values, because an older member's program has
// the Map, but lacks that field. Enforcing such an index could let a canary refuse every new value.
//
// In an unfilled index, all values have the same key. A partly filled one has old fields too, or leaves out some values, and
// so may be right: for example, it may replace a unique index of those old fields.
//
// Programs that have arrived after the index don't count, or a canary that drops the fields would turn the index off.
func (all *Catalog) unfilledIndexes(c *raft.Configuration) (unfilled, partlyFilled []*pack.Index) {
	for _, o := range all.orderings {
		if !o.Unique {
			continue
		}
		switch missing := all.missingColumns(o, c); {
		case missing == o.Index.Columns() && o.Index.HasKeyForZero():
			unfilled = append(unfilled, o.Index)
		case missing > 0:
			partlyFilled = append(partlyFilled, o.Index)
		}
	}
	return unfilled, partlyFilled
}

// missingColumns returns the most fields of an index's key that any program lacks which is older than the index, and has its Map.
func (all *Catalog) missingColumns(o statetype.Ordering, c *raft.Configuration) (most int) {
	named, _ := orderingNames(o)
	for _, noted := range c.Schemas {
		s := all.find(noted.Data)
		if s == nil {
			continue
		}
		if s.outline.Has([]byte(named)) {
			break
		}
		lacks := func(path []string) bool {
			_, found := s.outline.Layout(path)
			return found == pack.FieldMissing
		}
		if lacks(o.Map) {
			continue
		}
		missing := 0
		for _, path := range o.Fields[:o.Index.Columns()] {
			if lacks(path) {
				missing++
			}
		}
		most = max(most, missing)
	}
	return most
}
