package typed

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file keeps members from running a command while they order the same values differently. Adding or removing an
// index changes no other command, but one name must not stand for two definitions.

// ordering is an order in which commands can read the values of a [Map]: by an index, or by keys that are neither
// strings nor integers.
type ordering struct {
	// name identifies the ordering in every release, such as `index serial` or `keys of "state.Readings"`.
	name string
	// definition says which fields are compared, such as "state.Devices by Serial".
	definition string
	unique     bool
	// A member's schema lists the ordering under two names. named consists of the ordering's name alone, and defined
	// also has the definition.
	named, defined []byte
}

func newOrdering(name, definition string, unique bool) ordering {
	return ordering{name, definition, unique, []byte("\xc1" + name), []byte("\xc1" + name + "=" + definition)}
}

func (t *stateType) orderings() (all []ordering) {
	for _, f := range t.mapFields {
		if !f.stored {
			continue
		}
		if order := pack.KeyOrder(f.goType); order != "" {
			all = append(all, newOrdering("keys of "+strconv.Quote(f.storedPath), "by "+order, false))
		}
		for _, x := range f.indexes {
			all = append(all, newOrdering("index "+quoteUnlessPlain(x.Name()), f.storedPath+" by "+x.Definition(), x.Unique()))
		}
	}
	// Programs that declare their indexes in another order must have the same schema.
	slices.SortFunc(all, func(a, b ordering) int { return strings.Compare(a.name, b.name) })
	return all
}

// checkOrderings returns an error if the program with the schema s defines one of this program's orderings differently.
// The error matches raft.ErrFormat, so that the leader refuses commands until s has left the configuration. Otherwise
// [schemas.checkOrderingsInForce] could stop every member at such a command.
func (all *schemas) checkOrderings(s *schema) error {
	for _, o := range all.orderings {
		if s.outline.Has(o.named) && !s.outline.Has(o.defined) {
			return fmt.Errorf("%w: %w", raft.ErrFormat, o.conflict())
		}
	}
	return nil
}

// checkOrderingsInForce returns an error if this program must not run the commands that follow the configuration c.
// For each ordering, the definition in force is that of the first schema in c that has one.
func (all *schemas) checkOrderingsInForce(c *raft.Configuration) error {
	for _, o := range all.orderings {
		for _, noted := range c.Schemas {
			s := all.find(noted.Data)
			if s == nil || !s.outline.Has(o.named) {
				continue
			}
			if !s.outline.Has(o.defined) {
				return o.conflict()
			}
			break
		}
	}
	return nil
}

func (m upgrades) noteOrderings(c *raft.Configuration) {
	if err := m.app.schemas.checkOrderingsInForce(c); err != nil {
		m.conflict.Store(&err)
	} else {
		m.conflict.Store(nil)
	}
}

var errOrdering = errors.New("two releases differ in the fields")

func (o ordering) conflict() error {
	return fmt.Errorf("%w of the %s; a changed index needs a new name, and changed keys need a new Map", errOrdering, o.name)
}
