package history

// No group is founded twice. A [Directed] system may give up a founding and try another id, but no
// id ever has two lives. And until a name is deleted or restored, its writes go to one id.
const foundedOnce = "founded once"

// groupWithID returns the group of a member that has applied a configuration, or nil if that has a
// second life.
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

// noteServed learns the id of a name, from where an acknowledged write has arrived.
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
