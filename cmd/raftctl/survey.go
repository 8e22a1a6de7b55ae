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

// view combines the reports of the processes that raftctl has asked. A member that is asked about one group counts as a
// Host with only that group.
type view struct {
	at       time.Time
	detailed bool // there is one group, and each of its replicas has a status
	hosts    []*host
	silent   map[string]string // the addresses without an answer, and why
	notes    []string          // remarks about addresses, which are not problems
	groups   []*hostedGroup    // sorted by ID
}

// host is a process that has answered.
type host struct {
	adminjson.Process
	addr     string        // the URL at which the process was asked
	user     *url.Userinfo // the credentials used; may be nil
	found    bool          // addr comes from a member's label
	replicas []*replica
}

// replica is what one process says about one group.
type replica struct {
	adminjson.GroupRow
	host   *host
	status *status // only in a detailed view
}

func (r *replica) leads() bool            { return r.Spare != nil }
func (r *replica) members() []raft.PeerID { return slices.Concat(r.Voters, r.Learners) }

// askAll asks all addresses at once. It returns the view, which has no groups yet, and the errors
// of the silent addresses.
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

// look asks the members about one group: those that were named, and those that their labels lead
// to. It fails if none answers.
func (c *client) look(ctx context.Context) (*view, error) {
	v, silent := c.askAll(ctx, c.askMember)
	v.detailed = true
	if c.findOthers(ctx, v); len(v.hosts) == 0 {
		return v, c.unanswered(silent)
	}
	v.merge()
	v.ignoreStaleAddrs()
	return v, nil
}

// askMember fetches a member's status. It returns nil for a Host without the group: if that Host is a member, the
// leader reports it as silent.
func (c *client) askMember(ctx context.Context, addr string) (*host, error) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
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

// lookAtHosts asks all Hosts about all their groups, and wakes none. It fails if no Host answers.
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

// merge collects the processes' reports by group, and computes each group's health verdict.
func (v *view) merge() {
	byGroup := map[raft.GroupID][]*replica{}
	for _, h := range v.hosts {
		for _, r := range h.replicas {
			id := r.Group
			if v.detailed {
				id = "" // keep all answers together, so that one from a wrong group is reported as a mismatch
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

// A healthy member is confirmed within a few heartbeats of an election or a restart. raftctl waits
// confirmTime for that.
const (
	confirmTime  = 2 * time.Second
	confirmPause = 100 * time.Millisecond
)

// surveyFrom continues from the result of [client.look]. If the addresses are Hosts and no group is named, it asks
// about all groups. It polls for up to confirmTime while members are unconfirmed, and reports any that remain so as
// problems.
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
		if v.judge(wanted); v.sound() || time.Since(wanted.since) > confirmTime {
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

// answers returns the statuses of a detailed view.
func (v *view) answers() (all []*status) {
	for _, h := range v.hosts {
		all = append(all, h.replicas[0].status)
	}
	return all
}

// best returns the status of the member that knows most, in a detailed view.
func (v *view) best() *status { return v.groups[0].status }

func (v *view) asked(id raft.PeerID) bool {
	return slices.ContainsFunc(v.hosts, func(h *host) bool { return h.ID == id })
}

// unasked returns the members of any group that have not answered.
func (v *view) unasked() []raft.PeerID {
	ids := map[raft.PeerID]bool{}
	for _, g := range v.groups {
		for _, id := range g.members() {
			ids[id] = true
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(ids)), v.asked)
}

// noAnswers has a line for each silent address.
func (v *view) noAnswers() (lines []string) {
	for _, addr := range slices.Sorted(maps.Keys(v.silent)) {
		lines = append(lines, "no answer from "+addr+": "+v.silent[addr])
	}
	return lines
}
