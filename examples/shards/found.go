package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// checkFirstStart rejects --bootstrap if the cluster evidently exists already, so that a joining process does not
// bootstrap a shard a second time. It asks all processes for their shards' voters, and fails if any voter is not among
// the initial voters that the layout file implies.
func (s *server) checkFirstStart(ctx context.Context) error {
	founders := map[raft.GroupID][]raft.Peer{}
	for i := range s.layout.Shards {
		founders[s.layout.group(i)] = s.layout.founders(i)
	}
	for _, p := range s.layout.Processes {
		for _, g := range groupsOf(ctx, p) {
			for _, id := range g.Voters {
				if !slices.ContainsFunc(founders[g.Group], func(f raft.Peer) bool { return f.ID == id }) {
					return fmt.Errorf("the cluster exists already: %s has shard %s with the voters %v. "+
						"Start without --bootstrap, and run raftctl rebalance", p.ID, g.Group, g.Voters)
				}
			}
		}
	}
	return nil
}

type listedGroup struct {
	Group  raft.GroupID
	Voters []raft.PeerID
}

// groupsOf returns the first page of a process's groups. It returns nil if the process does not answer, which is
// normal at the cluster's first start.
func groupsOf(ctx context.Context, p process) []listedGroup {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	var page struct{ Groups []listedGroup }
	answer, err := send(ctx, http.MethodGet, "http://"+p.HTTP+"/raft/groups", nil, nil)
	if err != nil || json.Unmarshal(answer.body, &page) != nil {
		return nil
	}
	return page.Groups
}
