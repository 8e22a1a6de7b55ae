package history

// foundedOnce names the check that no group is bootstrapped twice. All replicas of a group must report the same random
// bootstrap ID. And all writes to one group name must reach the same group, until it is deleted or restored. Retrying
// an abandoned bootstrap under a new group ID is allowed.
const foundedOnce = "founded once"

// groupWithID returns a replica's group. The second argument is the random ID that the group chose at bootstrap. If
// that ID has changed, the group was bootstrapped twice, so groupWithID fails the test and returns nil.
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

// noteServed records that the group name c.name now refers to the Raft group that applied the acknowledged write c.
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
