package history

// foundedOnce requires that no group is bootstrapped twice. A [Directed] system may abandon a bootstrap and try
// another group ID, but no group ID ever has two life IDs. And until a name is deleted or restored, all its writes go
// to one group ID.
const foundedOnce = "founded once"

// groupWithID returns the group of a replica that has applied a configuration with the given life ID. If the group is
// known with another life ID, it reports a failure and returns nil.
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

// noteServed records which group ID a name has, by looking up where the acknowledged write c was applied.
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
