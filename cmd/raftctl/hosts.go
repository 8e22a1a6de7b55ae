package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// errHost is the result of asking a Host as if it were one member.
var errHost = failed(errors.New("these processes run many groups"),
	"name one with --group; raftctl groups lists them")

// isAbsent reports whether a Host has said that it does not have the group.
func isAbsent(err error) bool {
	f, ok := errors.AsType[*failure](err)
	return ok && f.absent
}

// unanswered is the error if no member has answered. If no address was silent either, all of them
// are Hosts without the group.
func (c *client) unanswered(silent error) error {
	if silent != nil {
		return noAnswer(silent)
	}
	return failed(fmt.Errorf("none of these processes has the group %q", c.group),
		"correct the id, which is case-sensitive, or name more addresses; raftctl groups lists them")
}

// forGroup returns a client for one group of the Hosts at these addresses.
func (c *client) forGroup(id raft.GroupID, addrs []string) *client {
	one := *c
	one.group, one.addrs = string(id), addrs
	return &one
}

// host is what a Host answers to GET /status.
type host struct {
	ID      string `json:"id"`
	Cluster string `json:"cluster,omitempty"`
	Addr    string `json:"addr"`
	Drained bool   `json:"drained,omitempty"`
	Retired bool   `json:"retired,omitempty"`
	Groups  *struct {
		Running    int `json:"running"`
		Leading    int `json:"leading"`
		Sleeping   int `json:"sleeping"`
		Leaderless int `json:"leaderless"`
		Failed     int `json:"failed"`
		Unstarted  int `json:"unstarted"`
	} `json:"groups"`
	Fault string `json:"fault,omitempty"`

	addr     string // at which it was asked
	replicas []replica
}

func isHost(status []byte) bool {
	var h host
	return json.Unmarshal(status, &h) == nil && h.ID != "" && h.Groups != nil
}

// replica is what one Host says about one group, in its answer to GET /groups.
type replica struct {
	Group       raft.GroupID `json:"group"`
	State       string       `json:"state"`
	Leader      string       `json:"leader,omitempty"`
	Sleeping    bool         `json:"sleeping,omitempty"`
	Life        string       `json:"life,omitempty"`
	Term        uint64       `json:"term"`
	Applied     uint64       `json:"applied"`
	Spare       *uint        `json:"spare,omitempty"` // only the leader knows
	Index       uint64       `json:"configuration_index"`
	Voters      []string     `json:"voters"`
	Learners    []string     `json:"learners,omitempty"`
	Unconfirmed []string     `json:"unconfirmed,omitempty"`
	Problems    []finding    `json:"problems,omitempty"`
	Warnings    []finding    `json:"warnings,omitempty"`

	host *host
}

func (r *replica) leads() bool       { return r.Spare != nil }
func (r *replica) members() []string { return slices.Concat(r.Voters, r.Learners) }

const (
	pageGroups    = "2000"  // their problems have room in maxAnswerBytes
	maxHostGroups = 1 << 20 // more than a Host starts
)

// getJSON keeps each text of the answer on one line, like [status.UnmarshalJSON].
func getJSON[T any](ctx context.Context, c *client, addr, path string) (answer T, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	body, err := c.get(ctx, addr, path)
	if err != nil {
		return answer, err
	}
	defer body.Close()
	raw, err := readJSON(body, &struct{}{})
	if err == nil {
		err = json.Unmarshal([]byte(oneLine.Replace(string(raw))), &answer)
	}
	if err != nil {
		err = failed(fmt.Errorf("the answer of %s is not a Host's: %w", addr, err), checkAddress)
	}
	return answer, err
}

// askHost returns the status of a Host, with all its groups.
func (c *client) askHost(ctx context.Context, addr string) (*host, error) {
	h, err := getJSON[host](ctx, c, addr, "/status")
	if err != nil {
		return nil, err
	}
	if h.addr = addr; h.Groups == nil {
		return nil, failed(fmt.Errorf("%s is not a process with many groups", addr),
			"name the addresses of admin.HostHandler; for one group, use raftctl members")
	}
	type page struct {
		Next   string
		Groups []replica
	}
	for after := ""; ; {
		query := url.Values{"limit": {pageGroups}, "after": {after}}
		p, err := getJSON[page](ctx, c, addr, "/groups?"+query.Encode())
		if err != nil {
			return nil, err
		}
		if h.replicas = append(h.replicas, p.Groups...); p.Next == "" {
			return &h, nil
		}
		if p.Next <= after || len(p.Groups) == 0 || len(h.replicas) > maxHostGroups {
			return nil, failed(fmt.Errorf("the list of the groups of %s does not end", addr),
				"see that a proxy passes the parameters of the URL on")
		}
		after = p.Next
	}
}

// lookAtHosts asks all Hosts about all their groups, and wakes none. It fails if no Host answers.
func (c *client) lookAtHosts(ctx context.Context) (*hostsView, error) {
	c = c.forGroup("", c.addrs)
	v := &hostsView{At: time.Now(), Silent: map[string]string{}}
	hosts, errs := make([]*host, len(c.addrs)), make([]error, len(c.addrs))
	var asked sync.WaitGroup
	for i, addr := range c.addrs {
		asked.Go(func() { hosts[i], errs[i] = c.askHost(ctx, addr) })
	}
	asked.Wait()
	for i, h := range hosts {
		if h == nil {
			v.Silent[c.addrs[i]] = errs[i].Error()
		} else if err := v.add(h); err != nil {
			return v, failed(err, "name only the processes of one cluster")
		}
	}
	if len(v.Hosts) == 0 {
		return v, noAnswer(errors.Join(errs...))
	}
	v.merge()
	v.judge(nil)
	return v, nil
}

func (v *hostsView) add(h *host) error {
	for _, other := range v.Hosts {
		switch {
		case other.Cluster != h.Cluster:
			return fmt.Errorf("%s is of cluster %q, but %s of cluster %q", h.addr, h.Cluster,
				other.addr, other.Cluster)
		case other.ID == h.ID && other.Addr != h.Addr:
			return fmt.Errorf("%s and %s are two processes with the id %s", other.addr, h.addr, h.ID)
		case other.ID == h.ID:
			return nil // it was named twice
		}
	}
	v.Hosts = append(v.Hosts, h)
	return nil
}

// merge sorts what the Hosts have said by group.
func (v *hostsView) merge() {
	byGroup := map[raft.GroupID][]*replica{}
	for _, h := range v.Hosts {
		for i := range h.replicas {
			r := &h.replicas[i]
			r.host, byGroup[r.Group] = h, append(byGroup[r.Group], r)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byGroup)) {
		slices.SortStableFunc(byGroup[id], knowsMore)
		v.groups = append(v.groups, &hostedGroup{replicas: byGroup[id]})
	}
}

// knowsMore sorts the leader first, or else the member with the newest configuration and state.
func knowsMore(a, b *replica) int {
	switch {
	case a.leads() && b.leads():
		return cmp.Compare(b.Term, a.Term)
	case a.leads():
		return -1
	case b.leads():
		return 1
	}
	return cmp.Or(cmp.Compare(b.Index, a.Index), cmp.Compare(b.Applied, a.Applied))
}
