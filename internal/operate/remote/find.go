package remote

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/raft"
)

// findOthers queries the members whose addresses the user did not give, at the admin URLs that they advertise, and adds
// their statuses to v. A failed query does not count as a health problem: this machine may be unable to reach some
// members, and the leader reports which are really down.
func (c *Client) findOthers(ctx context.Context, v *View) {
	// Repeat the search a few times, because a newly found member, such as the leader, may know of further members.
	for range 3 {
		if len(v.Hosts) > 0 {
			v.merge()
			c.guide = v.Groups[0].Best
		}
		if hasAsked, _ := c.askAdvertised(ctx, v); !hasAsked {
			return
		}
	}
}

// askAdvertised queries the members of c.guide that were not tried yet, and reports whether there were any. silent has
// the errors of those that have not answered.
func (c *Client) askAdvertised(ctx context.Context, v *View) (hasAsked bool, silent error) {
	if c.guide == nil {
		return false, nil
	}
	finder, ids := c.finder(v, v.tried)
	more, silent := finder.askAll(ctx, finder.askMember)
	for addr, why := range more.Silent {
		v.note("%s does not answer at %s: %s", ids[addr], addr, why)
	}
	for _, h := range more.Hosts {
		if h.ID != ids[h.addr] || h.replicas[0].inOtherGroup(c.guide) {
			v.note("%s was not asked: %s belongs to another member or group", ids[h.addr], h.addr)
			continue
		}
		h.found, v.Hosts = true, append(v.Hosts, h)
	}
	return len(ids) > 0, silent
}

// finder returns a client for the known members that have not been contacted yet, and a map from their URLs to their
// IDs.
func (c *Client) finder(v *View, tried map[raft.PeerID]bool) (*Client, map[string]raft.PeerID) {
	guide, ids := c.guide, map[string]raft.PeerID{}
	finder := c.ForGroup(raft.GroupID(c.group), nil)
	finder.users = map[string]*url.Userinfo{}
	if base, ok := clusterOfDirectory(guide); ok {
		// In the directory group, an advertised URL points to a process, not to a member. So build each member's URL
		// from its ID.
		for _, id := range guide.Members() {
			if addr := base + "/~" + string(id) + "/directory"; !tried[id] && !v.asked(id) {
				tried[id], finder.addrs = true, append(finder.addrs, addr)
				finder.users[addr], ids[addr] = guide.host.user, id
			}
		}
		return finder, ids
	}
	for _, d := range guide.Status.Descriptions {
		addr := strings.TrimRight(d.Labels[adminjson.URLLabel], "/")
		m := guide.Status.MemberWith(d.ID)
		if addr == "" || m.ID == "" || tried[d.ID] || v.asked(d.ID) || slices.Contains(c.addrs, addr) {
			continue
		}
		tried[d.ID] = true
		if err := mayFollow(guide.host.addr, addr, m.Addr, c.sendsSecret(guide.host.user)); err != nil {
			v.note("%s was not asked, because its label %s %v: name its address", d.ID, adminjson.URLLabel, err)
			continue
		}
		finder.addrs = append(finder.addrs, addr)
		finder.users[addr], ids[addr] = guide.host.user, d.ID
	}
	return finder, ids
}

// mayFollow returns an error if a member's advertised admin URL (label) is unsafe to contact. The first argument is the
// URL of the server that reported it.
//
// A member could advertise any URL, so the host must match its Raft address. All loopback addresses count as one host.
// Sending credentials requires HTTPS, except from plain HTTP on loopback to the same.
func mayFollow(from, label, memberAddr string, secret bool) error {
	u, err := url.Parse(label)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" ||
		u.User != nil || strings.ContainsAny(label, "?# ") {
		return errors.New("is not a URL such as https://10.0.0.1:8080/raft")
	}
	source, err := url.Parse(from)
	if err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(memberAddr)
	switch local := address.IsLoopback(u.Hostname()); {
	case local && !address.IsLoopback(source.Hostname()):
		return errors.New("is on the loopback interface of another machine")
	case secret && source.Scheme == "https" && u.Scheme == "http":
		return errors.New("points to plain HTTP")
	case local && address.IsLoopback(host):
		return nil
	case !strings.EqualFold(u.Hostname(), host):
		return fmt.Errorf("points to %s, and not to the host of its address", u.Hostname())
	case u.Scheme == "http" && (secret || source.Scheme == "https"):
		return errors.New("points to plain HTTP")
	}
	return nil
}

// ignoreStaleAddrs stops reporting unreachable addresses as problems once every member has answered, at least one of
// them at a URL that the user did not give. The unreachable addresses are then merely outdated.
func (v *View) ignoreStaleAddrs() {
	if len(v.Unasked()) > 0 || !slices.ContainsFunc(v.Hosts, func(h *Host) bool { return h.found }) {
		return
	}
	for addr := range v.Silent {
		v.note("%s does not answer, but all members do: leave that address out", addr)
	}
	clear(v.Silent)
}

func (v *View) note(format string, args ...any) {
	v.Notes = append(v.Notes, fmt.Sprintf(format, args...))
	slices.Sort(v.Notes)
}

// Others returns a client for any reachable members whose addresses the user did not give.
func (c *Client) Others(ctx context.Context) *Client {
	v, _ := c.Look(ctx)
	others := c.ForGroup(raft.GroupID(c.group), nil)
	others.users = map[string]*url.Userinfo{}
	for _, h := range v.Hosts {
		if h.found {
			others.addrs, others.users[h.addr] = append(others.addrs, h.addr), h.user
		}
	}
	return others
}

// EveryProcess returns a client for all processes of the cluster, or for all reachable members of a single group. After
// an error, the client has no addresses.
func (c *Client) EveryProcess(ctx context.Context) (*Client, error) {
	if cluster := c.FindCluster(ctx); cluster != nil && c.group == "" {
		v, err := cluster.Verdict(ctx)
		var paths []string
		for _, p := range v.Processes {
			if !p.Retired {
				paths = append(paths, "/~"+string(p.ID))
			}
		}
		return cluster.forPaths(cluster.addrs[0], paths...), err
	}
	v, err := c.Look(ctx)
	all := *c
	all.addrs, all.users = nil, map[string]*url.Userinfo{}
	for _, h := range v.Hosts {
		all.addrs, all.users[h.addr] = append(all.addrs, h.addr), h.user
	}
	return &all, err
}

// WithVotersOf returns a copy of c that also has the advertised addresses of the voters of a cluster's directory group, as
// far as they are safe to contact.
func (c *Client) WithVotersOf(ctx context.Context, cluster *ClusterClient) *Client {
	all := c.ForGroup("", slices.Clone(c.addrs))
	all.users = maps.Clone(c.users)
	from := cluster.addrs[0]
	s, err := getJSON[Status](ctx, cluster.Client, from, "/directory/status")
	if err != nil {
		return all
	}
	for _, d := range s.Descriptions {
		addr, m := strings.TrimRight(d.Labels[adminjson.URLLabel], "/"), s.MemberWith(d.ID)
		isNew := d.ID != s.ID && !slices.Contains(all.addrs, addr)
		if isNew && m.Role == "voter" && mayFollow(from, addr, m.Addr, c.sendsSecret(c.users[from])) == nil {
			all.addrs, all.users[addr] = append(all.addrs, addr), c.users[from]
		}
	}
	return all
}
