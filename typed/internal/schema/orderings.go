package schema

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// This file keeps members from running a command while they order the same values differently. Adding or removing an
// index changes no other command, but one name must not stand for two definitions.

// ordering is a [statetype.Ordering] as a schema lists it, under two names.
type ordering struct {
	name string
	// named consists of the ordering's name alone, and defined also has the definition.
	named, defined []byte
}

func newOrdering(o statetype.Ordering) ordering {
	return ordering{o.Name, []byte(wire.OwnPrefix + o.Name), []byte(wire.OwnPrefix + o.Name + "=" + o.Definition)}
}

// checkOrderings returns an error if the program with the schema s defines one of this program's orderings differently.
// The error matches raft.ErrFormat, so that the leader refuses commands until s has left the configuration. Otherwise
// [Catalog.checkOrderingsInForce] could stop every member at such a command.
func (all *Catalog) checkOrderings(s *schema) error {
	for _, o := range all.orderings {
		if s.outline.Has(o.named) && !s.outline.Has(o.defined) {
			return fmt.Errorf("%w: %w", raft.ErrFormat, o.conflict())
		}
	}
	return nil
}

// checkOrderingsInForce returns an error if this program must not run the commands that follow the configuration c.
// For each ordering, the definition in force is that of the first schema in c that has one.
func (all *Catalog) checkOrderingsInForce(c *raft.Configuration) error {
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

// ErrOrdering means that two programs of a group define the same index, or the keys of the same Map, differently.
var ErrOrdering = errors.New("two releases differ in the fields")

func (o ordering) conflict() error {
	return fmt.Errorf("%w of the %s; a changed index needs a new name, and changed keys need a new Map", ErrOrdering, o.name)
}
