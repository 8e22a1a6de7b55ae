package main

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/raft"
)

// view combines the responses of all processes that raftctl has queried. When raftctl examines a single group, each
// member is represented as a process that runs only that group.
type view struct {
	at time.Time
	// detailed is true if raftctl has queried a single group, and has each replica's full status rather than a summary.
	detailed bool
	hosts    []*host
	// silent maps each address that did not answer to its error message.
	silent map[string]string
	// notes are informational messages about addresses that raftctl could not use. They don't count as health problems.
	notes  []string
	groups []*hostedGroup // sorted by ID
}

// host is one process's response to a status query, including the replicas that it runs.
type host struct {
	adminjson.Process
	addr string        // the URL at which the process was asked
	user *url.Userinfo // the credentials used; may be nil
	// found is true if raftctl has discovered the address itself, rather than getting it from the user.
	found    bool
	replicas []*replica
}

// rows returns what the process has reported about each of its groups.
func (h *host) rows() (all []adminjson.GroupRow) {
	for _, r := range h.replicas {
		all = append(all, r.GroupRow)
	}
	return all
}

// replica is the status of one group, as reported by one process.
type replica struct {
	adminjson.GroupRow
	host *host
	// status is the replica's full status. It is nil unless raftctl has queried a single group.
	status *status
}

func (r *replica) leads() bool            { return r.Spare != nil }
func (r *replica) members() []raft.PeerID { return slices.Concat(r.Voters, r.Learners) }

// askAll queries all addresses concurrently. It returns the responses, and the joined errors of the addresses that
// failed. Call [view.merge] afterwards to sort the responses into groups.
func (c *client) askAll(
	ctx context.Context, ask func(ctx context.Context, addr string) (*host, error),
) (v *view, silent error) {
	v = &view{at: time.Now(), silent: map[string]string{}}
	hosts, errs := make([]*host, len(c.addrs)), make([]error, len(c.addrs))
	var asked sync.WaitGroup
	for i, addr := range c.addrs {
		asked.Go(func() { hosts[i], errs[i] = ask(ctx, addr) })
	}
	asked.Wait()
	for i, err := range errs {
		if err != nil {
			v.silent[c.addrs[i]] = err.Error()
		} else if hosts[i] != nil {
			hosts[i].user = c.users[c.addrs[i]]
			v.hosts = append(v.hosts, hosts[i])
		}
	}
	return v, errors.Join(errs...)
}

// look fetches the status of each member of one group. It queries the addresses that the user gave, and then the admin
// URLs that the other members advertise. It fails if no member answers.
func (c *client) look(ctx context.Context) (*view, error) {
	v, silent := c.askAll(ctx, c.askMember)
	v.detailed = true
	c.findOthers(ctx, v)
	if len(v.hosts) == 0 {
		return v, c.unanswered(silent)
	}
	v.merge()
	v.ignoreStaleAddrs()
	return v, nil
}

// askMember fetches a member's status, or returns nil, nil if the process does not have the group. That is no error,
// because the leader reports any missing member.
func (c *client) askMember(ctx context.Context, addr string) (*host, error) {
	ctx, cancel := withPatience(ctx, readTime)
	defer cancel()
	switch s, err := c.status(ctx, addr); {
	case isAbsent(err):
		return nil, nil
	case err != nil:
		return nil, err
	default:
		return s.asHost(addr), nil
	}
}

// lookAtHosts asks every process for a summary of all its groups, without waking quiescent groups. It fails if no
// process answers.
func (c *client) lookAtHosts(ctx context.Context) (*view, error) {
	v, silent := c.askAll(ctx, c.forGroup("", c.addrs).askHost)
	if len(v.hosts) == 0 {
		return v, noAnswer(silent)
	}
	var err error
	if v.hosts, err = oneCluster(v.hosts); err != nil {
		return v, failed(err, "name only the processes of one cluster")
	}
	v.merge()
	return v, nil
}

// merge sorts the processes' responses by group, and evaluates each group's health.
func (v *view) merge() {
	byGroup := map[raft.GroupID][]*replica{}
	for _, h := range v.hosts {
		for _, r := range h.replicas {
			id := r.Group
			if v.detailed {
				// All responses should be for the same group. Keep them together, so that a wrong group ID is detected.
				id = ""
			}
			r.host, byGroup[id] = h, append(byGroup[id], r)
		}
	}
	v.groups = nil
	for _, id := range slices.Sorted(maps.Keys(byGroup)) {
		v.groups = append(v.groups, newHostedGroup(byGroup[id]))
	}
	v.judge(evidence{})
}

// After an election or a restart, it takes a few heartbeats until a healthy member is known to work. raftctl polls for
// up to confirmTime before it reports such a member as a problem.
const (
	confirmTime  = 2 * time.Second
	confirmPause = 100 * time.Millisecond
)

// surveyFrom completes a health check, starting from the statuses and error that [client.look] returned. It polls until
// all members are known to work, for up to confirmTime. Without --group, it checks all groups.
func (c *client) surveyFrom(ctx context.Context, v *view, err error) (*view, error) {
	look := c.look
	if errors.Is(err, errHost) {
		look = c.lookAtHosts
		v, err = look(ctx)
	}
	wanted := evidence{since: time.Now(), applied: map[raft.GroupID]raft.Index{}}
	for _, g := range v.groups {
		wanted.applied[g.Group] = g.committed()
	}
	for ; err == nil && v.waitingMayHelp(); v, err = look(ctx) {
		v.judge(wanted)
		if v.sound() || time.Since(wanted.since) > confirmTime {
			break
		}
		select {
		case <-ctx.Done():
			return v, nil
		case <-time.After(confirmPause):
		}
	}
	return v, err
}

// answers returns the status of each member that has answered. v must come from querying a single group.
func (v *view) answers() (all []*status) {
	for _, h := range v.hosts {
		all = append(all, h.replicas[0].status)
	}
	return all
}

// best returns the status of the most up-to-date member. v must come from querying a single group.
func (v *view) best() *status { return v.groups[0].status }

func (v *view) asked(id raft.PeerID) bool {
	return slices.ContainsFunc(v.hosts, func(h *host) bool { return h.ID == id })
}

// unasked returns the IDs of all members, across all groups, from which raftctl has no response.
func (v *view) unasked() []raft.PeerID {
	ids := map[raft.PeerID]bool{}
	for _, g := range v.groups {
		for _, id := range g.members() {
			ids[id] = true
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(ids)), v.asked)
}

// noAnswers returns one error message for each address that did not answer.
func (v *view) noAnswers() (lines []string) {
	for _, addr := range slices.Sorted(maps.Keys(v.silent)) {
		lines = append(lines, "no answer from "+addr+": "+v.silent[addr])
	}
	return lines
}
