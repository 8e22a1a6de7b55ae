package schema

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/typed/internal/eventlog"
)

// This file checks that other members can decode the events stored in the state. Members publish a description of their
// types for such checks. It lists event types separately, because a typed.Log stores events as opaque bytes.

// eventsName returns the name under which a member describes a typed.Feed's event type to other members.
func eventsName(feed string) []byte { return []byte("\xc1events/" + feed) }

// FeedEvents holds the name of a typed.Feed, and the events that it had when a snapshot began.
type FeedEvents struct {
	Feed string
	Log  eventlog.Log
}

// checkEvents returns an error if a program with the types in s could not decode one of the events. It skips event
// types that s does not list, as the short form of a schema may not.
func (s *schema) checkEvents(all []FeedEvents) error {
	for i := range all {
		if name := eventsName(all[i].Feed); s.outline.Has(name) {
			if s.unknown.Has(name) {
				return fmt.Errorf("an event of the feed %q: %w", all[i].Feed, errUnknownType)
			}
			if err := all[i].Log.Check(s.outline, name); err != nil {
				return fmt.Errorf("in the feed %q, %w", all[i].Feed, err)
			}
		}
	}
	return nil
}

// checkKeeps returns an error if upgrading the application from the earlier schema to s could lose data. That is so if
// s removes a field of the state or of an event, or gives the field a type that can't represent all its earlier values.
func (s *schema) checkKeeps(earlier *schema, feeds []FeedEvents) error {
	hasUnknownEvents := func(f FeedEvents) bool { return earlier.unknown.Has(eventsName(f.Feed)) }
	if earlier.unknown.Has(nil) || slices.ContainsFunc(feeds, hasUnknownEvents) {
		return errUnknownType
	}
	if s.flags&flagOwnSnapshot == 0 && !s.outline.Holds(nil, earlier.outline) {
		return errors.New("this program has removed a field of the state, or changed its type")
	}
	for i := range feeds {
		if name := eventsName(feeds[i].Feed); s.outline.Has(name) && !s.outline.Holds(name, earlier.outline) {
			return fmt.Errorf("this program has removed a field of the events of the feed %q, or changed its type",
				feeds[i].Feed)
		}
	}
	return nil
}
