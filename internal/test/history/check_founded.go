package history

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// No group is founded twice. A [Directed] system may give up a founding and try another id, but no
// id ever has two lives. And from the moment a creation is done until the group is deleted, all
// commands for its name go to one id, which no earlier group of that name has had.
const foundedOnce = "founded once"

// groupWithID returns the group of a member that has applied a configuration, or nil if that has a
// second life.
func (r *run) groupWithID(at replica, life uint64) *group {
	g := r.byID[at.group]
	if g == nil {
		g = &group{name: at.group}
		r.byID[at.group] = g
	} else if g.conf.Life != life {
		r.failf(foundedOnce, "%s has the life %v, and on %s %v", g.name, g.conf.Life, at.id, life)
		return nil
	}
	return g
}

// probe begins the commands that find out which id a name has.
const probe = "probe/"

// noteCreated learns the id of a group whose creation is done, from where a command arrives. If the
// faults allow none, the creation counts as unfinished.
func (r *run) noteCreated(c *command) {
	r.probes++
	text := fmt.Sprint(probe, r.probes)
	ctx, cancel := context.WithTimeout(context.Background(), lateness)
	defer cancel()
	var err error
	r.unlocked(func() { err = r.directed.Apply(ctx, c.From, c.Group, []byte(text)) })
	if err != nil {
		r.pause(time.Second) // a crash at this very moment is noted by then
	}
	g, known := r.probed[text], r.named(c.Group)
	switch {
	case err != nil && r.disturbed.Before(c.began.Add(-lateness)) && len(r.away()) == 0:
		r.failf(doneIsTrue, "%v is done, but the group takes no command: %v", c.Command, err)
	case err != nil || g == known:
	case known != nil:
		r.failf(foundedOnce, "%s was %s, and after %v it is %s", c.Group, known.name, c.Command, g.name)
	case g.alias != "":
		r.failf(foundedOnce, "%v has returned %s, which was created before", c.Command, g.name)
	default:
		g.alias, g.tag = c.Group, fmt.Sprintf("%s/", g.name)
		r.groups = append(r.groups, g)
		r.finishCreation(c.Group)
	}
}

// checkArrival is called for each command that a member of a [Directed] system applies. It reports
// whether that is a client's.
func (r *run) checkArrival(s *state, command string) bool {
	if strings.HasPrefix(command, probe) {
		r.probed[command] = r.byID[s.group]
		return false
	}
	if id, _, _ := strings.Cut(command, "/"); raft.GroupID(id) != s.group {
		r.failf(foundedOnce, "%s of %s has applied %s, which was sent while its name was %s's", s.id,
			s.group, command, id)
	}
	return true
}
