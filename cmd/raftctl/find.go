package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/raft"
)

// findOthers asks the members whose addresses were not given, at the URLs in their labels, and adds their answers to a
// detailed view. A failure is only a note, not a problem: this machine may not reach every member, and the leader
// reports which are down.
func (c *client) findOthers(ctx context.Context, v *view) {
	tried := map[raft.PeerID]bool{}
	// A member that is found may know of more members. The leader knows of all.
	for range 3 {
		if len(v.hosts) > 0 {
			v.merge()
			c.guide = v.groups[0].best
		}
		if c.guide == nil {
			return
		}
		finder, ids := c.finder(v, tried)
		if len(ids) == 0 {
			return
		}
		more, _ := finder.askAll(ctx, finder.askMember)
		for addr, why := range more.silent {
			v.note("%s does not answer at %s: %s", ids[addr], addr, why)
		}
		for _, h := range more.hosts {
			if h.ID != ids[h.addr] || h.replicas[0].inOtherGroup(c.guide) {
				v.note("%s was not asked: %s belongs to another member or group", ids[h.addr], h.addr)
				continue
			}
			h.found, v.hosts = true, append(v.hosts, h)
		}
	}
}

// finder returns a client for the members that c.guide lists, and that were not asked or tried yet. It also returns
// their IDs, by address.
func (c *client) finder(v *view, tried map[raft.PeerID]bool) (*client, map[string]raft.PeerID) {
	guide, ids := c.guide, map[string]raft.PeerID{}
	finder := c.forGroup(raft.GroupID(c.group), nil)
	finder.users = map[string]*url.Userinfo{}
	if base, ok := clusterOfDirectory(guide); ok {
		// The URLs in the directory group's labels address whole processes, so build the members' URLs instead.
		for _, id := range guide.members() {
			if addr := base + "/~" + string(id) + "/directory"; !tried[id] && !v.asked(id) {
				tried[id], finder.addrs = true, append(finder.addrs, addr)
				finder.users[addr], ids[addr] = guide.host.user, id
			}
		}
		return finder, ids
	}
	for _, d := range guide.status.Descriptions {
		addr := strings.TrimRight(d.Labels[admin.URLLabel], "/")
		m := guide.status.memberWith(d.ID)
		if addr == "" || m.ID == "" || tried[d.ID] || v.asked(d.ID) || slices.Contains(c.addrs, addr) {
			continue
		}
		tried[d.ID] = true
		secret := c.header != "" || guide.host.user != nil
		if err := mayFollow(guide.host.addr, addr, m.Addr, secret); err != nil {
			v.note("%s was not asked, because its label %s %v: name its address", d.ID, admin.URLLabel, err)
			continue
		}
		finder.addrs = append(finder.addrs, addr)
		finder.users[addr], ids[addr] = guide.host.user, d.ID
	}
	return finder, ids
}

// mayFollow returns an error if raftctl must not follow the URL in a member's label. from is the URL at which raftctl
// has read the label.
//
// A member writes its own labels, so the URL must have the same host as the member's Raft address. Except on loopback,
// no secret is sent to the URL in plain text, even if the operator chose plain HTTP for the first address.
func mayFollow(from, label, memberAddr string, secret bool) error {
	u, err := url.Parse(label)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" ||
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
	case local && address.IsLoopback(host):
		return nil
	case !strings.EqualFold(u.Hostname(), host):
		return fmt.Errorf("points to %s, and not to the host of its address", u.Hostname())
	case u.Scheme == "http" && (secret || source.Scheme == "https"):
		return errors.New("points to plain HTTP")
	}
	return nil
}

// ignoreStaleAddrs stops treating the addresses that did not answer as problems, and only notes them. It does so if all
// members have answered, and some were found through labels. The silent addresses are then left over from replaced
// machines.
func (v *view) ignoreStaleAddrs() {
	if len(v.unasked()) > 0 || !slices.ContainsFunc(v.hosts, func(h *host) bool { return h.found }) {
		return
	}
	for addr := range v.silent {
		v.note("%s does not answer, but all members do: leave that address out", addr)
	}
	clear(v.silent)
}

func (v *view) note(format string, args ...any) {
	v.notes = append(v.notes, fmt.Sprintf(format, args...))
	slices.Sort(v.notes)
}

// others returns a client for the members that labels lead to. It may have no addresses.
func (c *client) others(ctx context.Context) *client {
	v, _ := c.look(ctx)
	others := c.forGroup(raft.GroupID(c.group), nil)
	others.users = map[string]*url.Userinfo{}
	for _, h := range v.hosts {
		if h.found {
			others.addrs, others.users[h.addr] = append(others.addrs, h.addr), h.user
		}
	}
	return others
}
