package remote

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/raft"
)

// Endpoint is a member or a process. Its client has one address.
type Endpoint struct {
	Name      string
	Client    *Client
	Clustered bool
}

// Endpoints finds all members or processes. It includes those that don't send their status, because they may still send
// their goroutines. unreached lists the members without a known address. silent is the error for the user if no member
// answers.
func (c *Client) Endpoints(ctx context.Context) (sources []Endpoint, unreached []raft.PeerID, silent error) {
	added := map[string]bool{}
	add := func(name, addr string, user *url.Userinfo, clustered bool) {
		if added[name] {
			return
		}
		added[name] = true
		one := *c
		one.addrs, one.users = []string{addr}, map[string]*url.Userinfo{addr: user}
		sources = append(sources, Endpoint{name, &one, clustered})
	}

	v, silent := c.Look(ctx)
	if errors.Is(silent, ErrHost) {
		if cluster := c.FindCluster(ctx); cluster != nil {
			addr := cluster.addrs[0]
			verdict, err := cluster.Verdict(ctx)
			for _, p := range verdict.Processes {
				add(string(p.ID), addr+"/~"+string(p.ID), c.users[addr], true)
			}
			add(cmp.Or(string(verdict.ID), "process"), addr, c.users[addr], true)
			return sources, nil, err
		}
		v, silent = c.LookAtHosts(ctx)
	}
	for _, h := range v.Hosts {
		add(string(h.ID), h.addr, h.user, false)
	}
	for _, addr := range slices.Sorted(maps.Keys(v.Silent)) {
		_, name, _ := strings.Cut(addr, "://")
		add(cmp.Or(c.memberAt(addr), name), addr, c.users[addr], false)
	}
	if c.guide != nil {
		finder, ids := c.finder(v, map[raft.PeerID]bool{})
		for addr, id := range ids {
			add(string(id), addr, finder.users[addr], false)
		}
	}
	for _, id := range v.Unasked() {
		if !added[string(id)] {
			unreached = append(unreached, id)
		}
	}
	return sources, unreached, silent
}

// memberAt returns the ID of the member that advertises the admin URL, or "" if none is known to.
func (c *Client) memberAt(addr string) string {
	if c.guide == nil {
		return ""
	}
	for _, d := range c.guide.Status.Descriptions {
		if strings.TrimRight(d.Labels[adminjson.URLLabel], "/") == addr {
			return string(d.ID)
		}
	}
	return ""
}
