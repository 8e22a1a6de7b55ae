package others

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// TestChangeCases has a group of ours make the membership changes of etcd's data-driven tests.
func TestChangeCases(t *testing.T) {
	compareCases(t, "confchange", func() answerer {
		a := newAssembly()
		return func(t *testing.T, d *datadriven.TestData) (theirs, ours string) {
			theirs, _, _ = strings.Cut(strings.TrimSpace(d.Expected), "\n")
			theirs = strings.TrimSuffix(theirs, " autoleave") // as always here
			if !strings.HasPrefix(theirs, "voters=") {
				theirs = refused
			}
			ours = a.carryOut(t, d.Cmd, strings.Fields(d.Input))
			if theirs != refused {
				a.expected = theirs
			}
			if theirs != ours {
				a.align(t)
			}
			return theirs, ours
		}
	})
}

const refused = "refused"

// assembly is a group of ours whose members change. All machines that may ever be members are
// running, and nothing fails. A joint configuration stays in force until the test wants to leave
// it: time stands still meanwhile.
type assembly struct {
	*world
	founded  bool
	expected string // the configuration after etcd's last answer
}

func newAssembly() *assembly {
	w := &world{rand: rand.New(rand.NewPCG(1, 1)), history: newHistory(), log: quiet}
	for i := range uint64(15) {
		w.machines = append(w.machines, &machine{id: peerID(i + 1)})
	}
	return &assembly{world: w}
}

// carryOut runs one command of etcd's tests, and returns the configuration after it.
func (a *assembly) carryOut(t *testing.T, command string, input []string) string {
	switch {
	case command == "leave-joint":
		a.leaveJoint(t)
	case command == "simple" && !a.founded:
		first, err := message.ApplyEdits(&raft.Configuration{}, a.edits(input))
		if err != nil {
			return refused
		}
		a.found(first)
	default:
		if !a.change(t, a.edits(input)) {
			return refused
		}
		if command == "simple" {
			a.leaveJoint(t)
		}
	}
	return a.describe()
}

// edits translates the requests of etcd's tests: v, l and r with a number make that member a voter,
// make it a learner, and remove it; u updates what is known of it.
func (a *assembly) edits(input []string) (list []message.Edit) {
	conf := a.configuration()
	for _, request := range input {
		kind := map[byte]message.EditKind{
			'v': message.EditAdd, 'l': message.EditAddLearner, 'r': message.EditRemove,
			'u': message.EditAddr,
		}[request[0]]
		peers := peersOf([]string{request[1:]})
		if kind == message.EditAddLearner && conf.IsVoter(peers[0].ID) {
			kind = message.EditDemote
		}
		list = append(list, message.Edit{Kind: kind, Peers: peers})
	}
	return list
}

func (a *assembly) found(first raft.Configuration) {
	message.SetIncarnations(&first, incarnationOf)
	for _, m := range a.machines {
		if _, member := first.Peer(m.id); member {
			m.disk = logOf(first)
		}
		a.start(m)
	}
	a.founded = true
}

// change asks the leader for a change, and waits until it is made or a joint configuration is in
// force. It reports whether the leader has agreed.
func (a *assembly) change(t *testing.T, edits []message.Edit) bool {
	if !a.founded || message.ValidateEdits(edits) != nil {
		return false // there is nobody to ask, or the request never leaves its sender
	}
	for begin := a.now; ; a.pass() {
		require.Less(t, a.now-begin, 100*electionTimeout, "the change is not made")
		require.NoError(t, a.history.failure)
		leader := a.leader()
		if leader == nil {
			continue
		}
		leader.result = core.Changed{}
		leader.member.Change(a.now, 0, edits...)
		leader.carryOut(a.now)
		for leader.result.ID == 0 && !a.configuration().Joint() {
			require.Less(t, a.now-begin, 100*electionTimeout, "the change is not made")
			a.pass()
		}
		switch err := leader.result.Err; {
		case err == nil:
			return true
		case !errors.Is(err, raft.ErrTransferring) && !errors.Is(err, raft.ErrLeadershipLost):
			t.Log(err)
			return false
		}
	}
}

// leaveJoint waits until the change in progress is over. There is no command for that: the leader
// leaves a joint configuration as soon as it is committed.
func (a *assembly) leaveJoint(t *testing.T) {
	for begin := a.now; a.founded; a.pass() {
		require.Less(t, a.now-begin, 100*electionTimeout, "the change is not finished")
		if leader := a.leader(); leader != nil {
			s, conf := leader.member.Status(), a.configuration()
			if !conf.Joint() && conf.Index <= s.Committed && s.Changing == nil {
				return
			}
		}
	}
}

// align makes the membership what etcd's library has, so that one difference does not cause others.
func (a *assembly) align(t *testing.T) {
	if a.expected == "" || a.describe() == a.expected {
		return
	}
	var voters, learners []raft.Peer
	for field := range strings.FieldsFuncSeq(a.expected, func(r rune) bool { return r == ')' }) {
		name, ids, _ := strings.Cut(field, "(")
		switch strings.TrimSpace(name) {
		case "voters=":
			voters = peersOf(strings.Fields(ids))
		case "learners=", "learners_next=":
			learners = append(learners, peersOf(strings.Fields(ids))...)
		}
	}
	if !a.founded {
		a.found(raft.Configuration{Voters: voters, Learners: learners})
		return
	}
	a.leaveJoint(t)
	require.True(t, a.change(t, []message.Edit{{
		Kind: message.EditReplace, Peers: voters, Learners: learners,
	}}))
	if !strings.Contains(a.expected, "&&") {
		a.leaveJoint(t)
	}
}

// leader returns the member that leads; nil: none does.
func (a *assembly) leader() *ours {
	var newest *ours
	for _, m := range a.leaders() {
		o := m.member.(*ours)
		if newest == nil || o.out.Situation.Term > newest.out.Situation.Term {
			newest = o
		}
	}
	return newest
}

// configuration returns the newest one that any member has.
func (a *assembly) configuration() *raft.Configuration {
	newest := &raft.Configuration{}
	for _, m := range a.machines {
		if m.member == nil {
			continue
		}
		if c := m.member.(*ours).member.Status().Configuration; c.Index > newest.Index {
			newest = &c
		}
	}
	return newest
}

// describe returns the configuration as etcd's tests write it.
func (a *assembly) describe() string {
	conf := a.configuration()
	s := "voters=" + idsOf(conf.Voters)
	if conf.Joint() {
		s += "&&" + idsOf(conf.Outgoing)
	}
	var learners, later []raft.Peer // a voter becomes a learner when it no longer votes
	for _, p := range conf.Learners {
		if conf.IsVoter(p.ID) {
			later = append(later, p)
		} else {
			learners = append(learners, p)
		}
	}
	if len(learners) > 0 {
		s += " learners=" + idsOf(learners)
	}
	if len(later) > 0 {
		s += " learners_next=" + idsOf(later)
	}
	return s
}

func idsOf(peers []raft.Peer) string {
	var ids []uint64
	for _, p := range peers {
		ids = append(ids, number(p.ID))
	}
	slices.Sort(ids)
	return "(" + strings.Trim(fmt.Sprint(ids), "[]") + ")"
}
