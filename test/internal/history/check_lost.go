package history

import (
	"context"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/raft"
)

// nothingIsLost requires that no acknowledged write is lost. In the end, all members of a group that was not deleted
// have the same commands: each acknowledged command once, no rejected command, and no command of another group, such
// as an earlier group of the same name.
const nothingIsLost = "nothing is lost"

func (r *run) checkNothingIsLost() {
	for _, g := range r.live() {
		var first []string
		read := 0
		for _, p := range g.conf.Members() {
			commands, ok := r.read(g, p.ID)
			if !ok {
				// Skip a member that can't be read. The liveness check, checkEverythingEnds, reports it.
				continue
			}
			read++
			if read == 1 {
				first = commands
				r.checkCommands(g, p.ID, commands)
			} else if !slices.Equal(commands, first) {
				r.failf(nothingIsLost, "%s of %s has %v, and another member %v", p.ID, g.name, commands, first)
			}
		}
		if read == 0 {
			r.failf(nothingIsLost, "no member of %s can be read; it has acknowledged %d commands", g.name,
				len(g.acknowledged))
		}
		r.Counts["acknowledged writes"] += len(g.acknowledged)
	}
}

// read returns the commands of a member after a linearizable read.
func (r *run) read(g *group, id raft.PeerID) ([]string, bool) {
	n := r.member(r.machine(id), g)
	if n == nil {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), verdictDelay)
	defer cancel()
	var err error
	r.unlocked(func() { _, err = n.Read(ctx) })
	s := r.states[replica{id, g.name}]
	if err != nil || s == nil {
		r.failf(everythingEnds, "%s of %s can't be read: %v", id, g.name, err)
		return nil, false
	}
	return s.Commands(), true
}

func (r *run) checkCommands(g *group, id raft.PeerID, commands []string) {
	for _, c := range g.acknowledged {
		if !slices.Contains(commands, c) {
			r.failf(nothingIsLost, "%s lacks the acknowledged command %s", id, c)
		}
	}
	for i, c := range commands {
		if !strings.HasPrefix(c, g.tag) || slices.Contains(g.refused, c) ||
			slices.Contains(commands[:i], c) {
			r.failf(nothingIsLost, "%s of %s has the command %s, which is another group's, was refused, "+
				"or is there twice", id, g.name, c)
		}
	}
}
