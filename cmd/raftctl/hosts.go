package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/raft"
)

// errHost is returned when a command needs a single group, but the process runs many groups and --group is not set.
var errHost = failed(errors.New("these processes run many groups"),
	"name one with --group; raftctl groups lists them")

// isAbsent reports whether a Host has said that it does not have the group.
func isAbsent(err error) bool {
	f, ok := errors.AsType[*failure](err)
	return ok && f.absent
}

// unanswered returns the error for a request that reached no member of the group. Pass the errors of the unreachable
// processes, or nil if all processes answered.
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

func isHost(status []byte) bool {
	var h adminjson.Process
	return json.Unmarshal(status, &h) == nil && h.ID != "" && h.Groups != nil
}

const (
	// pageGroups is the page size for listing groups. A page fits in maxAnswerBytes even if its groups report health
	// problems.
	pageGroups    = "2000"
	maxHostGroups = 1 << 20 // more groups than any Host runs
)

// getJSON fetches and decodes a JSON response. It escapes line breaks in strings, like [status.UnmarshalJSON].
func getJSON[T any](ctx context.Context, c *client, addr, path string) (T, error) {
	return getJSONWithin[T](ctx, readTime, c, addr, path)
}

func getJSONWithin[T any](
	ctx context.Context, limit time.Duration, c *client, addr, path string,
) (answer T, err error) {
	ctx, cancel := withPatience(ctx, limit)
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
		err = failed(fmt.Errorf("the answer of %s is not the status of a Host: %w", addr, err), checkAddress)
	}
	return answer, err
}

// askHost returns the status of a Host, with all its groups.
func (c *client) askHost(ctx context.Context, addr string) (*host, error) {
	s, err := getJSON[adminjson.HostStatus](ctx, c, addr, "/status")
	if err != nil {
		return nil, err
	}
	// Reject a process that is part of a cluster. It has only some of the groups, so a backup of it would be
	// incomplete.
	if isCluster(addr, &s) {
		return nil, failed(fmt.Errorf("%s is a process of a cluster, and was not the first to answer",
			addr), "name only addresses of that cluster, and repeat the command")
	}
	h := &host{Process: s.Process, addr: addr}
	if h.Groups == nil {
		return nil, failed(fmt.Errorf("%s is not a process with many groups", addr),
			"name the addresses of admin.HostHandler; for one group, use raftctl members")
	}
	for after := raft.GroupID(""); ; {
		query := url.Values{"limit": {pageGroups}, "after": {string(after)}}
		p, err := getJSON[adminjson.GroupList](ctx, c, addr, "/groups?"+query.Encode())
		if err != nil {
			return nil, err
		}
		for _, row := range p.Groups {
			h.replicas = append(h.replicas, &replica{GroupRow: row})
		}
		if p.Next == "" {
			return h, nil
		}
		if p.Next <= after || len(p.Groups) == 0 || len(h.replicas) > maxHostGroups {
			return nil, failed(fmt.Errorf("the list of the groups of %s does not end", addr),
				"see that a proxy forwards the URL's query parameters")
		}
		after = p.Next
	}
}

// oneCluster removes processes that were named twice. It fails unless the rest belong to one cluster, and have distinct
// IDs.
func oneCluster(hosts []*host) (distinct []*host, err error) {
	for _, h := range hosts {
		switch i := slices.IndexFunc(distinct, func(d *host) bool { return d.ID == h.ID }); {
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
