package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestVoteObjections(t *testing.T) {
	last := raft.LogID{Term: 4, Index: 10}
	for name, c := range map[string]struct {
		change  func(*voteFacts, *voteRequest)
		want    objections
		ignored bool
	}{
		"a later term":    {change: func(*voteFacts, *voteRequest) {}},
		"an earlier term": {func(_ *voteFacts, r *voteRequest) { r.term = 4 }, staleTerm, false},
		"a pre-vote for the present term": {
			func(_ *voteFacts, r *voteRequest) { r.term, r.pre = 5, true }, staleTerm, false},
		"a free vote": {change: func(_ *voteFacts, r *voteRequest) { r.term = 5 }},
		"a vote for another": {
			func(v *voteFacts, r *voteRequest) { r.term, v.votedFor = 5, "b" }, votedAlready, false},
		"a term that another has won": {
			func(v *voteFacts, r *voteRequest) { r.term, v.leader = 5, "b" }, votedAlready, false},
		"a repeated request": {change: func(v *voteFacts, r *voteRequest) {
			r.term, v.votedFor, v.leaseForbids, r.last = 5, "a", true, raft.LogID{}
		}},
		"a shorter log": {func(_ *voteFacts, r *voteRequest) { r.last.Index-- }, logBehind, false},
		"a longer log of an earlier term": {
			func(_ *voteFacts, r *voteRequest) { r.last = raft.LogID{Term: 3, Index: 99} },
			logBehind, false},
		"more than the log had before a reset": {change: func(v *voteFacts, _ *voteRequest) {
			v.last, v.beforeRecovery = raft.LogID{Term: 5, Index: 10}, raft.LogID{Term: 4, Index: 9}
		}},

		"a stranger": {func(v *voteFacts, _ *voteRequest) { v.unknownPeer = true }, notAVoter, true},
		"a leader":   {func(v *voteFacts, _ *voteRequest) { v.hearsLeader = true }, leaderIsHeard, true},
		"a leader, and a pre-vote": {
			func(v *voteFacts, r *voteRequest) { v.hearsLeader, r.pre = true, true }, leaderIsHeard, false},
		"a leader that wants a successor": {
			change: func(v *voteFacts, r *voteRequest) { v.hearsLeader, r.transfer = true, true }},
		"a leader that wants another successor": {func(v *voteFacts, r *voteRequest) {
			v.hearsLeader, v.leads, v.successor, r.transfer, r.pre = true, true, "b", true, true
		}, leaderIsHeard, false},
		"a lease": {
			func(v *voteFacts, r *voteRequest) { v.leaseForbids, r.transfer = true, true },
			leasePromised, true},
		"a stalled disk": {change: func(v *voteFacts, _ *voteRequest) { v.stalled = true }},
		"a stalled disk, and a pre-vote": {
			func(v *voteFacts, r *voteRequest) { v.stalled, r.pre = true, true }, diskStalled, false},
		"a repeated request in the first election": {func(v *voteFacts, r *voteRequest) {
			r.term, v.votedFor, v.founded = 5, "a", false
		}, mayHaveLed, true},
		"a worse rival": {
			func(v *voteFacts, r *voteRequest) { v.better, r.pre = true, true }, goesFirst, true},
	} {
		v := voteFacts{term: 5, last: last, beforeRecovery: last, founded: true}
		r := voteRequest{from: "a", term: 6, last: last}
		c.change(&v, &r)
		no := v.objections(&r)
		require.Equal(t, c.want, no, name)
		require.Equal(t, c.ignored, v.ignores(&r, no), name)
	}
}
