package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	verdicts "github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// ErrHost is returned when a command needs a single group, but the process runs many groups and --group is not set.
var ErrHost = Failed(errors.New("these processes run many groups"),
	"name one with --group; raftctl groups lists them")

// IsAbsent reports whether a Host has said that it does not have the group.
func IsAbsent(err error) bool {
	f, ok := errors.AsType[*Failure](err)
	return ok && f.Absent
}

// Unanswered returns the error for a request that reached no member of the group. Pass the errors of the unreachable
// processes, or nil if all processes answered.
func (c *Client) Unanswered(silent error) error {
	if silent != nil {
		return noAnswer(silent)
	}
	f := InContext(Failed(fmt.Errorf("none of these processes has the group %q", c.group),
		"correct the id, which is case-sensitive, or name more addresses; raftctl groups lists them"))
	f.Reason = adminjson.CodeNoGroup
	return f
}

// ForGroup returns a client for one group of the Hosts at these addresses.
func (c *Client) ForGroup(id raft.GroupID, addrs []string) *Client {
	one := *c
	one.group, one.addrs = string(id), addrs
	return &one
}

func isHost(status []byte) bool {
	var h adminjson.Process
	return json.Unmarshal(status, &h) == nil && h.ID != "" && h.Groups != nil
}

const (
	// pageGroups is the page size for listing groups. A page fits in MaxAnswerBytes even if its groups report health
	// problems.
	pageGroups    = "2000"
	maxHostGroups = 1 << 20 // more groups than any Host runs
)

// getJSON fetches and decodes a JSON response. It escapes line breaks in strings, like [Status.UnmarshalJSON].
func getJSON[T any](ctx context.Context, c *Client, addr, path string) (T, error) {
	return getJSONWithin[T](ctx, ReadTime, c, addr, path)
}

func getJSONWithin[T any](
	ctx context.Context, limit time.Duration, c *Client, addr, path string,
) (answer T, err error) {
	ctx, cancel := withPatience(ctx, limit)
	defer cancel()
	body, err := c.Get(ctx, addr, path)
	if err != nil {
		return answer, err
	}
	defer body.Close()
	raw, err := readJSON(body, &struct{}{})
	if err == nil {
		err = json.Unmarshal([]byte(oneLine.Replace(string(raw))), &answer)
	}
	if err != nil {
		err = Failed(fmt.Errorf("the answer of %s is not the status of a Host: %w", addr, err), CheckAddress)
	}
	return answer, err
}

// askHost returns the status of a Host, with all its groups.
func (c *Client) askHost(ctx context.Context, addr string) (*Host, error) {
	s, err := getJSON[adminjson.HostStatus](ctx, c, addr, "/status")
	if err != nil {
		return nil, err
	}
	// Reject a process that is part of a cluster. It has only some of the groups, so a backup of it would be
	// incomplete.
	if isCluster(addr, &s) {
		return nil, Failed(fmt.Errorf("%s is a process of a cluster, and was not the first to answer",
			addr), "name only addresses of that cluster, and repeat the command")
	}
	h := &Host{Process: s.Process, addr: addr}
	if h.Groups == nil {
		return nil, Failed(fmt.Errorf("%s is not a process with many groups", addr),
			"name the addresses of admin.HostHandler; for one group, use raftctl members")
	}
	for after := raft.GroupID(""); ; {
		query := url.Values{"limit": {pageGroups}, "after": {string(after)}}
		p, err := getJSON[adminjson.GroupList](ctx, c, addr, "/groups?"+query.Encode())
		if err != nil {
			return nil, err
		}
		for _, row := range p.Groups {
			h.replicas = append(h.replicas, &Replica{GroupRow: row})
		}
		if p.Next == "" {
			return h, nil
		}
		if p.Next <= after || len(p.Groups) == 0 || len(h.replicas) > maxHostGroups {
			return nil, Failed(fmt.Errorf("the list of the groups of %s does not end", addr),
				"see that a proxy forwards the URL's query parameters")
		}
		after = p.Next
	}
}

// oneCluster removes processes that were named twice. It fails unless the rest belong to one cluster, and have distinct
// IDs.
func oneCluster(hosts []*Host) (distinct []*Host, err error) {
	for _, h := range hosts {
		switch i := slices.IndexFunc(distinct, func(d *Host) bool { return d.ID == h.ID }); {
		case h.Cluster != hosts[0].Cluster:
			return distinct, fmt.Errorf("%s belongs to cluster %q, but %s to cluster %q", h.addr, h.Cluster,
				hosts[0].addr, hosts[0].Cluster)
		case i < 0:
			distinct = append(distinct, h)
		case distinct[i].Addr != h.Addr:
			return distinct, fmt.Errorf("%s and %s are two processes with the id %s", distinct[i].addr,
				h.addr, h.ID)
		}
	}
	return distinct, nil
}

// ClientsOf returns a client for each of the groups. Each client tries its group's leader first. clientsOf fails if one
// of the groups is not running anywhere, or if two different groups share a name.
func (c *Client) ClientsOf(v *View, groups []raft.GroupID) (map[raft.GroupID]*Client, error) {
	addrs := map[raft.GroupID][]string{}
	var split []raft.GroupID
	for _, g := range v.Groups {
		if g.split() && slices.Contains(groups, g.Group) {
			split = append(split, g.Group)
		}
		for _, r := range slices.SortedStableFunc(slices.Values(g.replicas), knowsMore) {
			if r.State != verdicts.Unstarted && r.State != verdicts.Removed {
				addrs[g.Group] = append(addrs[g.Group], r.host.addr)
			}
		}
	}
	if len(split) > 0 {
		return nil, Failed(fmt.Errorf("%s: the replicas belong to different groups of the same name",
			verdicts.Some(split, len(split))),
			"name only the processes with the right data, or leave the groups out with --except")
	}
	clients := map[raft.GroupID]*Client{}
	var missing []raft.GroupID
	for _, g := range groups {
		clients[g] = c.ForGroup(g, addrs[g])
		if addrs[g] == nil {
			missing = append(missing, g)
		}
	}
	if len(missing) > 0 {
		return nil, Failed(fmt.Errorf("no process that answers runs %s",
			verdicts.Some(missing, len(missing))),
			"have the program start them, name more addresses, or leave them out with --except")
	}
	return clients, nil
}

// Unheard returns the names of the processes that did not respond, or were not asked. mayHide is true if there are so
// many that a group could have all its voters among them. A backup would miss such a group without noticing.
func (v *View) Unheard() (names string, mayHide bool) {
	fewest := 0 // the smallest number of voters in any group
	for _, g := range v.Groups {
		if n := len(g.Voters); n > 0 && (fewest == 0 || n < fewest) {
			fewest = n
		}
	}
	missing := v.Unasked()
	names = Join(missing, ", ")
	// List the unreachable processes by address, because some of their IDs are unknown.
	if len(v.Silent) > len(missing) {
		names = strings.Join(slices.Sorted(maps.Keys(v.Silent)), ", ")
	}
	return names, max(len(missing), len(v.Silent)) >= max(fewest, 1)
}
