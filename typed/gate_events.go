package typed

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file checks that other members can decode the events in the state. Each member publishes a schema that describes
// its types, but a [Log] field appears there only as opaque bytes. So the schema lists each feed's event type
// separately.

// eventsName returns the key for a feed's event type in a schema, the list of types that a member publishes.
func eventsName(feed string) []byte { return []byte("\xc1events/" + feed) }

// feedEvents holds the name of a [Feed], and the events that it had when a snapshot began.
type feedEvents struct {
	feed string
	log  eventLog
}

// eventsOf returns the logs of all feeds. It copies no event.
func (r *registry) eventsOf(state any) (all []feedEvents) {
	for _, f := range r.feeds {
		all = append(all, feedEvents{f.name, *f.log(state)})
	}
	return all
}

// checkEvents returns an error if a program with the schema s could not decode one of the events. Schemas from release
// 7 of this library list no event types, so they always pass.
func (s *schema) checkEvents(all []feedEvents) error {
	for i := range all {
		if name := eventsName(all[i].feed); s.outline.Has(name) {
			if err := all[i].log.check(s.outline, name); err != nil {
				return fmt.Errorf("in the feed %q, %w", all[i].feed, err)
			}
		}
	}
	return nil
}

// checkKeeps compares the types of two releases of the application. It returns an error if the later release, s, could
// lose stored data, because it has removed a field of the state or of an event, or has changed a field's type.
func (s *schema) checkKeeps(earlier *schema, feeds []feedEvents) error {
	if s.flags&flagOwnSnapshot == 0 && !s.outline.Holds(nil, earlier.outline) {
		return errors.New("this program has removed a field of the state, or changed its type")
	}
	for i := range feeds {
		if name := eventsName(feeds[i].feed); s.outline.Has(name) && !s.outline.Holds(name, earlier.outline) {
			return fmt.Errorf("this program has removed a field of the events of the feed %q, or changed its type",
				feeds[i].feed)
		}
	}
	return nil
}

// check verifies that every event in l could be decoded into a given type. o is a set of type descriptions, and name
// selects the type.
func (l *eventLog) check(o *pack.Outline, name []byte) error {
	var value []byte
	for i := range l.events {
		value = append(value[:0], l.events[i].value...)
		if err := o.Check(name, value); err != nil {
			return fmt.Errorf("event %d, of entry %d: %w", l.dropped.count+uint64(i)+1, l.events[i].index, err)
		}
	}
	return nil
}
