package history

import (
	"context"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// No trace is left. In the end, the directory of a [Directed] system lists exactly the groups that
// were created and not deleted, on every machine. No machine stores another one: neither a deleted
// group, nor a founding that was given up.
const noTraceIsLeft = "no trace is left"

func (r *run) checkNoTraceIsLeft() {
	if !r.await(lateness, func() bool { return r.trace() == "" }) {
		r.failf(noTraceIsLeft, "%s", r.trace())
	}
}

// trace returns the first one that it finds.
func (r *run) trace() string {
	var want []raft.GroupID
	for _, g := range r.live() {
		want = append(want, g.alias)
	}
	slices.Sort(want)
	for _, m := range filter(r.machines, (*machine).serves) {
		for _, id := range r.directed.Stored(m.ID) {
			if g := r.byID[id]; g == nil || g.alias == "" || g.doomed {
				return fmt.Sprintf("%s still stores %s", m.ID, id)
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), lateness)
		var names []raft.GroupID
		var err error
		r.unlocked(func() { names, err = r.directed.Names(ctx, m.ID) })
		if cancel(); err != nil || !slices.Equal(names, want) {
			return fmt.Sprintf("%s lists %v, and not %v: %v", m.ID, names, want, err)
		}
	}
	return ""
}
