package history

// foundedOnce names the check that no group is bootstrapped twice. Each bootstrap picks a random life ID, so a group ID
// must never appear with two life IDs. A cluster may abandon a bootstrap and retry under a new group ID. But all writes
// to one group name must reach the same group ID, until that name is deleted or restored.
const foundedOnce = "founded once"

// groupWithID returns the group to which a replica belongs. life is the random ID from the group's bootstrap, as the
// replica knows it. If it differs from the ID seen before, the group was bootstrapped twice, so groupWithID reports a
// failure and returns nil.
func (r *run) groupWithID(at replica, life uint64) *group {
	g := r.byID[at.group]
	if g == nil {
		g = &group{name: at.group, doomed: true}
		r.byID[at.group], r.groups = g, append(r.groups, g)
	} else if g.conf.Life != life {
		r.failf(foundedOnce, "%s has the life %v, and on %s %v", g.name, g.conf.Life, at.id, life)
		return nil
	}
	return g
}

// noteServed records which Raft group currently serves the name that clients use. It learns this from the group that
// has applied the acknowledged write c.
func (r *run) noteServed(c *call) {
	g := r.arrived[c.item]
	if g == nil || len(r.judge.records[c.name].resets(c.began, c.ended)) > 0 {
		return
	}
	for _, known := range r.live() {
		if known.alias == c.name && known != g {
			r.failf(foundedOnce, "%s was %s, and %v has gone to %s", c.name, known.name, c, g.name)
		}
	}
	for _, earlier := range filter(r.groups, func(g *group) bool { return g.alias == c.name }) {
		earlier.deleted = true
	}
	g.alias, g.doomed, g.deleted, g.missed = c.name, false, false, false
}
