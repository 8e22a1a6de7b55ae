package typed

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file checks that other members can decode the events stored in the state. Members publish a description of their
// types for such checks. It lists event types separately, because a [Log] stores events as opaque bytes.

// eventsName returns the name under which a member describes a [Feed]'s event type to other members.
func eventsName(feed string) []byte { return []byte("\xc1events/" + feed) }

// feedEvents holds the name of a [Feed], and the events that it had when a snapshot began.
type feedEvents struct {
	feed string
	log  eventLog
}

// eventsOf returns the events that the state stores for each [Feed], without copying them.
func (r *registry) eventsOf(state any) (all []feedEvents) {
	for _, f := range r.feeds {
		all = append(all, feedEvents{f.name, *f.log(state)})
	}
	return all
}

// checkEvents returns an error if a program with the types in s could not decode one of the events. It skips event
// types that s does not list; release 7 of this library lists none.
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

// checkKeeps returns an error if upgrading the application from the earlier schema to s could lose data. That is so if
// s removes a field of the state or of an event, or gives the field a type that can't represent all its earlier values.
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

// check verifies that every event in l can be decoded as the named type, which o describes.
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
