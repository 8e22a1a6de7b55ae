package remote

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/raft"
)

// View combines the responses of all processes that raftctl has queried. When raftctl examines a single group, each
// member is represented as a process that runs only that group.
type View struct {
	At time.Time
	// Detailed is true if raftctl has queried a single group, and has each replica's full status rather than a summary.
	Detailed bool
	Hosts    []*Host
	// Silent maps each address that did not answer to its error message.
	Silent map[string]string
	// Refusals has the errors of the silent addresses at which a server runs, for instance one that wants a password.
	Refusals []error
	// Notes are informational messages about addresses that raftctl could not use. They don't count as health problems.
	Notes  []string
	Groups []*HostedGroup // sorted by ID
	// tried has the members whose advertised URLs have been considered.
	tried map[raft.PeerID]bool
}

// Host is one process's response to a status query, including the replicas that it runs.
type Host struct {
	adminjson.Process
	addr string        // the URL at which the process was asked
	user *url.Userinfo // the credentials used; may be nil
	// found is true if raftctl has discovered the address itself, rather than getting it from the user.
	found    bool
	replicas []*Replica
}

// Rows returns what the process has reported about each of its groups.
func (h *Host) Rows() (all []adminjson.GroupRow) {
	for _, r := range h.replicas {
		all = append(all, r.GroupRow)
	}
	return all
}

// Replica is the status of one group, as reported by one process.
type Replica struct {
	adminjson.GroupRow
	host *Host
	// Status is the replica's full status. It is nil unless raftctl has queried a single group.
	Status *Status `json:"-"`
}

// Addr returns the URL at which the replica's process was asked.
func (r *Replica) Addr() string { return r.host.addr }

// Leads reports whether the replica has answered as the leader.
func (r *Replica) Leads() bool { return r.Spare != nil }

// Members returns the voters and the learners that the replica knows.
func (r *Replica) Members() []raft.PeerID { return slices.Concat(r.Voters, r.Learners) }

// askAll queries all addresses concurrently. It returns the responses, and the joined errors of the addresses that
// failed. Call [View.merge] afterwards to sort the responses into groups.
func (c *Client) askAll(
	ctx context.Context, ask func(ctx context.Context, addr string) (*Host, error),
) (v *View, silent error) {
	v = &View{At: time.Now(), Silent: map[string]string{}, tried: map[raft.PeerID]bool{}}
	hosts, errs := make([]*Host, len(c.addrs)), make([]error, len(c.addrs))
	var asked sync.WaitGroup
	for i, addr := range c.addrs {
		asked.Go(func() { hosts[i], errs[i] = ask(ctx, addr) })
	}
	asked.Wait()
	for i, err := range errs {
		if err != nil {
			v.Silent[c.addrs[i]] = err.Error()
			if isRefusal(err) {
				v.Refusals = append(v.Refusals, fmt.Errorf("%s: %w", c.addrs[i], err))
			}
		} else if hosts[i] != nil {
			hosts[i].user = c.users[c.addrs[i]]
			v.Hosts = append(v.Hosts, hosts[i])
		}
	}
	return v, errors.Join(errs...)
}

// isRefusal reports whether err proves that a server runs, although raftctl can't get a status from it.
func isRefusal(err error) bool {
	_, answered := errors.AsType[*Failure](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return answered || untrusted || errors.Is(err, http.ErrSchemeMismatch)
}

// Look fetches the status of each member of one group. It queries the addresses that the user gave, and then the admin
// URLs that the other members advertise. It fails if no member answers.
func (c *Client) Look(ctx context.Context) (*View, error) {
	v, silent := c.askAll(ctx, c.askMember)
	v.Detailed = true
	if c.memory != nil {
		silent = errors.Join(silent, c.askRemembered(ctx, v))
	}
	c.findOthers(ctx, v)
	if len(v.Hosts) == 0 {
		return v, c.Unanswered(silent)
	}
	v.merge()
	v.ignoreStaleAddrs()
	if c.memory != nil {
		v.dropOutsiders()
		c.memory.store(v.Groups[0].Best)
	}
	return v, nil
}

// askMember fetches a member's status, or returns nil, nil if the process does not have the group. That is no error,
// because the leader reports any missing member.
func (c *Client) askMember(ctx context.Context, addr string) (*Host, error) {
	ctx, cancel := withPatience(ctx, cmp.Or(c.patience, ReadTime))
	defer cancel()
	switch s, err := c.status(ctx, addr); {
	case IsAbsent(err):
		return nil, nil
	case err != nil:
		return nil, err
	default:
		return s.asHost(addr), nil
	}
}

// LookAtHosts asks every process for a summary of all its groups, without waking quiescent groups. It fails if no
// process answers.
func (c *Client) LookAtHosts(ctx context.Context) (*View, error) {
	v, silent := c.askAll(ctx, c.ForGroup("", c.addrs).askHost)
	if len(v.Hosts) == 0 {
		return v, noAnswer(silent)
	}
	var err error
	if v.Hosts, err = oneCluster(v.Hosts); err != nil {
		return v, Failed(err, "name only the processes of one cluster")
	}
	v.merge()
	return v, nil
}

// merge sorts the processes' responses by group, and evaluates each group's health.
func (v *View) merge() {
	byGroup := map[raft.GroupID][]*Replica{}
	for _, h := range v.Hosts {
		for _, r := range h.replicas {
			id := r.Group
			if v.Detailed {
				// All responses should be for the same group. Keep them together, so that a wrong group ID is detected.
				id = ""
			}
			r.host, byGroup[id] = h, append(byGroup[id], r)
		}
	}
	v.Groups = nil
	for _, id := range slices.Sorted(maps.Keys(byGroup)) {
		v.Groups = append(v.Groups, newHostedGroup(byGroup[id]))
	}
	v.judge(evidence{})
}

// After an election or a restart, it takes a few heartbeats until a healthy member is known to work. raftctl polls for
// up to confirmTime before it reports such a member as a problem.
const (
	confirmTime  = 2 * time.Second
	ConfirmPause = 100 * time.Millisecond
)

// surveyFrom completes a health check, starting from the statuses and error that [Client.Look] returned. It polls until
// all members are known to work, for up to confirmTime. Without --group, it checks all groups.
func (c *Client) surveyFrom(ctx context.Context, v *View, err error) (*View, error) {
	look := c.Look
	if errors.Is(err, ErrHost) {
		look = c.LookAtHosts
		v, err = look(ctx)
	}
	wanted := evidence{since: time.Now(), applied: map[raft.GroupID]raft.Index{}}
	for _, g := range v.Groups {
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
		case <-time.After(ConfirmPause):
		}
	}
	return v, err
}

// Answers returns the status of each member that has answered. v must come from querying a single group.
func (v *View) Answers() (all []*Status) {
	for _, h := range v.Hosts {
		all = append(all, h.replicas[0].Status)
	}
	return all
}

// Best returns the status of the most up-to-date member. v must come from querying a single group.
func (v *View) Best() *Status { return v.Groups[0].Status }

func (v *View) asked(id raft.PeerID) bool {
	return slices.ContainsFunc(v.Hosts, func(h *Host) bool { return h.ID == id })
}

// Unasked returns the IDs of all members, across all groups, from which raftctl has no response.
func (v *View) Unasked() []raft.PeerID {
	ids := map[raft.PeerID]bool{}
	for _, g := range v.Groups {
		for _, id := range g.Members() {
			ids[id] = true
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(ids)), v.asked)
}

// NoAnswers returns one error message for each address that did not answer.
func (v *View) NoAnswers() (lines []string) {
	for _, addr := range slices.Sorted(maps.Keys(v.Silent)) {
		lines = append(lines, "no answer from "+addr+": "+v.Silent[addr])
	}
	return lines
}
