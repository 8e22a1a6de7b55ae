package typed

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file finds mistakes in an index that commands keep by hand. Such an index is a Map that is not stored, and which
// the function of [Rebuild] fills after a restore. If the commands and that function disagree, a member that has
// restarted differs from the others, and no digest shows it.

// rebuildCheck holds a copy of the state at one moment, with which the unstored Maps can be checked later.
type rebuildCheck struct {
	t *stateType
	// draft has the fields that are no Maps. tables has a clone for each element of t.mapFields.
	draft  *pack.Draft
	tables []pack.Table
}

// rebuildsMaps reports whether the state has a Map that the function of [Rebuild] should fill.
func (t *stateType) rebuildsMaps() bool {
	return t.rebuild != nil && !t.savesItself && slices.ContainsFunc(t.mapFields, func(f *mapField) bool { return !f.stored })
}

// beginRebuildCheck returns a check of the state, of which encoded is an up-to-date draft. It returns nil if there is
// nothing to check. The caller holds the state's lock.
func (t *stateType) beginRebuildCheck(state any, encoded encodedState) *rebuildCheck {
	if !t.rebuildsMaps() {
		return nil
	}
	c := &rebuildCheck{t: t, draft: encoded.draft}
	for _, f := range t.mapFields {
		c.tables = append(c.tables, f.in(state).Clone(encoded.view))
	}
	return c
}

// run rebuilds the unstored Maps, and returns a message for each that differs from the Map that commands have kept.
// It needs no lock.
func (c *rebuildCheck) run(ctx context.Context) (found []string) {
	rebuilt, err := c.t.decodeDraft(ctx, c.draft)
	if err != nil {
		// Saving the snapshot fails for the same reason, and reports it.
		return nil
	}
	for i, f := range c.t.mapFields {
		if f.stored {
			*f.in(rebuilt) = c.tables[i]
		}
	}
	if err := c.t.tryDerive(rebuilt); err != nil {
		return []string{fmt.Sprintf("the state can't be restored, because %v", err)}
	}
	for i, f := range c.t.mapFields {
		// The message does not show a key, which may be a secret.
		if kept, built := &c.tables[i], f.in(rebuilt); !f.stored && !kept.Equal(built) {
			found = append(found, fmt.Sprintf("%s differs from what typed.Rebuild makes of the stored fields (%d entries, "+
				"and %d when rebuilt), so a member that restarts may give other results: let each command keep it up to "+
				"date, or declare it with typed.Index", f.path, kept.Len(), built.Len()))
		}
	}
	return found
}

// decodeDraft returns a new state that has the content of a draft, except for the entries of any [Map].
func (t *stateType) decodeDraft(ctx context.Context, draft *pack.Draft) (any, error) {
	state := t.zero()
	if t.own == nil {
		return state, draft.Check(ctx, state)
	}
	var b bytes.Buffer
	if err := draft.Save(ctx, &b); err != nil {
		return nil, err
	}
	return state, t.decode(nil, &b, state)
}

// checkRebuild checks the unstored Maps of the state at once, and returns the messages of [rebuildCheck.run]. The
// caller holds the state's lock.
func (t *stateType) checkRebuild(state any) []string {
	if !t.rebuildsMaps() {
		return nil
	}
	// Ignore a panic in the user's encoding code. A snapshot will hit the same panic, and report it.
	defer func() { _ = recover() }()
	encoded, err := t.draft(state, pack.OmitZero)
	if err != nil {
		return nil
	}
	return t.beginRebuildCheck(state, encoded).run(context.Background())
}

// mapEntries returns the number of entries in all Maps of the state.
func (t *stateType) mapEntries(state any) (n int) {
	for _, f := range t.mapFields {
		n += f.in(state).Len()
	}
	return n
}
