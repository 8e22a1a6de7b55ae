package statetype

import (
	"context"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file finds mistakes in an index that commands keep by hand. Such an index is a Map that is not stored, and which
// the function of typed.Rebuild fills after a restore. If the commands and that function disagree, a member that has
// restarted differs from the others, and no digest shows it.

// rebuildsMaps reports whether the state has a Map that the function of typed.Rebuild should fill.
func (t *Type) rebuildsMaps() bool {
	return t.rebuild != nil && !t.savesItself && slices.ContainsFunc(t.mapFields, func(f *mapField) bool { return !f.stored })
}

// CheckRebuild rebuilds the unstored Maps in a copy of the state, and returns a message for each that differs from the
// Map that commands have kept. Only package rafttest asks for it: a member makes no such extra calls of the function.
func (t *Type) CheckRebuild(state any) (found []string) {
	if !t.rebuildsMaps() {
		return nil
	}
	// Ignore errors and panics of the user's encoding code. A snapshot fails in the same way, and reports it.
	defer func() { _ = recover() }()
	encoded, err := t.Draft(state, pack.OmitZero)
	if err != nil {
		return nil
	}
	rebuilt, err := t.DecodeDraft(context.Background(), encoded.Draft)
	if err != nil {
		return nil
	}
	for _, f := range t.mapFields {
		if f.stored {
			*f.in(rebuilt) = f.in(state).Clone(nil)
		}
	}
	if err := t.TryRebuild(rebuilt); err != nil {
		return []string{fmt.Sprintf("the state can't be restored, because %v", err)}
	}
	for _, f := range t.mapFields {
		// The message does not show a key, which may be a secret.
		if kept, built := f.in(state), f.in(rebuilt); !f.stored && !kept.Equal(built) {
			found = append(found, fmt.Sprintf("%s differs from what typed.Rebuild makes of the stored fields (%d entries, "+
				"and %d when rebuilt), so a member that restarts may give other results: let each command keep it up to "+
				"date, or declare it with typed.Index", f.path, kept.Len(), built.Len()))
		}
	}
	return found
}
