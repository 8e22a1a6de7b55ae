package balance

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestSplit(t *testing.T) {
	view := func(index raft.Index, leader raft.PeerID, voters string) *Group {
		g := &Group{Index: index, Leader: leader}
		for _, id := range voters {
			g.Members = append(g.Members, Member{ID: raft.PeerID(id)})
		}
		return g
	}
	old, led, joint := view(1, "", "abc"), view(9, "a", "ade"), view(2, "", "abc")
	joint.Changing = true
	for name, v := range map[string]views{
		"two lives":          {"a": {Life: 1}, "b": {Life: 2}},
		"another origin":     {"a": {Life: 1, Origin: 1}, "b": {Life: 2, Origin: 2, Tentative: true}},
		"two leaders":        {"a": led, "b": view(1, "b", "abc")},
		"before an election": {"a": led, "b": old, "c": old},
	} {
		require.True(t, v.split(), name)
	}
	for name, v := range map[string]views{
		"leftovers":       {"a": led, "b": old, "c": view(5, "a", "acd")},
		"removed at once": {"a": view(3, "a", "a"), "b": joint, "c": joint},
		"a former leader": {"a": led, "d": view(9, "d", "ade")},
		"a first leader":  {"a": {Life: 1, Origin: 1}, "b": {Life: 2, Origin: 1, Tentative: true}},
		"an empty one":    {"a": led, "b": {}},
	} {
		require.False(t, v.split(), name)
	}
}
