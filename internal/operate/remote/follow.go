package remote

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// This file has what a client needs to follow its group for years, while the members are replaced.

// memory keeps the report with the newest configuration that a client has seen. Its methods may be called concurrently.
type memory struct {
	mu    sync.Mutex
	guide *Replica
}

func (m *memory) load() *Replica {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.guide
}

// store keeps r unless it has an older configuration of the same group.
func (m *memory) store(r *Replica) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.guide == nil || r.Index >= m.guide.Index || r.inOtherGroup(m.guide) {
		m.guide = r
	}
}

// askRemembered adds the members that an earlier call has found to v, which has the answers of the given addresses. Those may
// belong to removed members, which know only former ones. It returns the errors of the members and addresses that are of no use.
func (c *Client) askRemembered(ctx context.Context, v *View) (silent error) {
	c.guide = c.memory.load()
	if c.guide == nil {
		return nil
	}
	// The address of a former member may have passed to another group, which must get no request. Only a cluster can vouch
	// for a group that was created again.
	v.Hosts = slices.DeleteFunc(v.Hosts, func(h *Host) bool {
		if c.name != "" || !h.replicas[0].inOtherGroup(c.guide) {
			return false
		}
		v.Silent[h.addr] = "it belongs to another group than the one that this client has found first; " +
			"if the group was created again, make a new client"
		silent = errors.Join(silent, fmt.Errorf("%s: %s", h.addr, v.Silent[h.addr]))
		return true
	})
	_, err := c.askAdvertised(ctx, v)
	return errors.Join(silent, err)
}

// dropOutsiders forgets the machines that the leader does not list as members, such as removed ones. It keeps rival leaders
// and members of other groups, which are problems. v must come from querying a single group.
func (v *View) dropOutsiders() {
	g := v.Groups[0]
	if !g.Leads() {
		return
	}
	v.Hosts = slices.DeleteFunc(v.Hosts, func(h *Host) bool {
		r := h.replicas[0]
		return !r.Leads() && slices.Contains(g.own, r) && !slices.Contains(g.Members(), h.ID)
	})
	v.merge()
	if len(v.Unasked()) == 0 {
		clear(v.Silent)
	}
}

// Members returns a client for the members that answer, with the leader first, and the learners last. If only is not empty,
// the client has that member alone. c must follow its group.
func (c *Client) Members(ctx context.Context, only raft.PeerID) (*Client, error) {
	v, err := c.Look(ctx)
	if err != nil && len(v.Refusals) > 0 && only == "" && c.memory.load() == nil {
		// A password may allow a change, and yet no GET.
		return c, nil
	}
	if err != nil {
		return nil, err
	}
	g := v.Groups[0]
	var voters, learners []*Replica
	for _, r := range slices.SortedStableFunc(slices.Values(g.own), knowsMore) {
		switch {
		case only != "" && r.host.ID != only:
		case slices.Contains(g.Voters, r.host.ID):
			voters = append(voters, r)
		default:
			learners = append(learners, r)
		}
	}
	members := c.At()
	members.users = map[string]*url.Userinfo{}
	for _, r := range append(voters, learners...) {
		members.addrs, members.users[r.host.addr] = append(members.addrs, r.host.addr), r.host.user
	}
	if len(members.addrs) == 0 {
		return nil, fmt.Errorf("%s is not among the members that answer. Members: %s", only, g.Status.Names())
	}
	return members, nil
}

// watch returns the context for a request to addr. If the client follows its group, the context ends when that member is
// frozen, so that the caller can repeat the request elsewhere. Call stop when the answer has begun.
func (c *Client) watch(ctx context.Context, addr string, r Request) (_ context.Context, stop func()) {
	if c.memory == nil || r.Upload != nil {
		return ctx, func() {}
	}
	sending, giveUp := context.WithCancelCause(ctx)
	watching, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for Sleep(watching, ReadTime) {
			asking, done := withPatience(watching, AnswerTime)
			_, _ = c.status(asking, addr) // any answer shows that the member runs
			done()
			if silence, ok := context.Cause(asking).(silentFor); ok {
				giveUp(silence)
			}
		}
	})
	return sending, func() {
		cancel()
		watcher.Wait()
	}
}
