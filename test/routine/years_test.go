package routine

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

var (
	yearsFlag = flag.Uint64("years", 12, "how many years TestYears plays")
	fromFlag  = flag.Uint64("from", 1, "the seed of the first year")
)

const tasksPerYear = 14

// habits are what stays the same for a whole year.
type habits struct {
	beginning beginning
	addresses addressKind
	upkeep    upkeep
	isHosted  bool
}

type beginning string

const (
	foundedTogether beginning = "founded together"
	grownFromOne    beginning = "grown from one member"
	restored        beginning = "restored from a backup"
)

type addressKind string

const (
	// Only with plainIPs does a transport know the address that its peers dial.
	plainIPs  addressKind = "IP addresses"
	hostNames addressKind = "host names"
	wildcards addressKind = "listeners on all interfaces"
	behindNAT addressKind = "NAT"
)

// upkeep is how the operator keeps Options.Peers.
type upkeep string

const (
	firstList         upkeep = "the first list on all members"
	firstListThenNone upkeep = "the first list, and none on later members"
	atInstallation    upkeep = "the list of the day of the installation"
	keptCurrent       upkeep = "the present list at each start"
)

func (s *site) oneOf[T any](choices ...T) T { return choices[s.draw.IntN(len(choices))] }

func TestYears(t *testing.T) {
	slow.Test(t)
	for seed := *fromFlag; seed < *fromFlag+*yearsFlag; seed++ {
		bubble.Run(t, fmt.Sprint(seed), func(t *testing.T) {
			s := newSite(t, seed)
			s.habits = habits{
				beginning: s.oneOf(foundedTogether, grownFromOne, restored),
				addresses: s.oneOf(plainIPs, hostNames, wildcards, behindNAT),
				upkeep:    s.oneOf(firstList, firstListThenNone, atInstallation, keptCurrent),
			}
			// node.Import makes the directory of a standalone member.
			s.isHosted = s.beginning != restored && s.oneOf(true, false)
			t.Logf("%+v; replay: go -C test test ./routine -v -years 1 -from %d", s.habits, seed)
			s.begin()
			for range tasksPerYear {
				s.oneOf(s.replace, s.move, s.move, s.loseDisk, s.changeLearners, s.cutPower)()
			}
			s.cutPower()
		})
	}
}

// Without the records of their addresses, all three members would take themselves for copies.
func TestAllMembersHaveMoved(t *testing.T) {
	slow.Test(t)
	for name, h := range map[string]habits{
		"restored": {restored, hostNames, firstList, false},
		"in Hosts": {grownFromOne, hostNames, atInstallation, true},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			s := newSite(t, 1)
			s.habits = h
			s.begin()
			s.installPresentPeers(s.voters...)
			for _, m := range s.voters {
				s.moveMember(m)
			}

			kill(s.voters...)
			start(s.voters...)

			mustServe(s.voters...)
		})
	}
}

// After two replacements, the third member's list names nobody who runs.
func TestEmptiedMemberSaysWhatToSet(t *testing.T) {
	slow.Test(t)
	for name, h := range map[string]habits{
		"restored": {restored, plainIPs, firstList, false},
		"in Hosts": {grownFromOne, plainIPs, atInstallation, true},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			s := newSite(t, 1)
			s.habits = h
			s.begin()
			first := slices.Clone(s.voters)
			s.replaceVoter(first[0])
			s.replaceVoter(first[1])

			require.True(t, s.emptyMember(first[2]), "the member has joined a group that it can't prove")
		})
	}
}

func (s *site) begin() {
	s.voters = []*machine{s.newMachine()}
	if s.beginning == grownFromOne {
		s.grow()
		return
	}
	s.voters = append(s.voters, s.newMachine(), s.newMachine())
	s.first = peersOf(s.voters...)
	s.installPresentPeers(s.voters...)
	if s.beginning == restored {
		backup := s.backupOfLostGroup()
		for _, m := range s.voters {
			_, err := node.Import(node.Options{ID: m.id, Dir: m.dir, Peers: m.peers, Logger: logtest.Logger(s.T)}, bytes.NewReader(backup))
			require.NoError(s, err)
		}
		start(s.voters...)
	} else {
		s.voters[0].start(node.BootstrapIfEmpty)
		start(s.voters[1:]...)
	}
	mustServe(s.voters...)
}

// grow begins with one member. Behind NAT that member lists its transport's address, which the operator must correct.
func (s *site) grow() {
	lone := s.voters[0]
	s.first = peersOf(lone)
	if s.addresses == behindNAT {
		s.first[0].Addr = lone.transportAddr()
	}
	lone.peers = s.first
	lone.start(node.BootstrapIfEmpty)
	mustServe(lone)
	if s.addresses == behindNAT {
		s.change(node.SetAddr(lone.id, lone.addr))
	}
	kill(lone)
	start(lone)
	for range 2 {
		m := s.install()
		s.change(node.Add(peersOf(m)...))
		s.voters = append(s.voters, m)
	}
	mustServe(s.voters...)
}

func (s *site) backupOfLostGroup() []byte {
	m := s.newMachine()
	m.peers, m.dir = peersOf(m), filepath.Join(s.root, "lost")
	m.start(node.BootstrapIfEmpty)
	defer kill(m)
	mustServe(m)
	var backup bytes.Buffer
	require.NoError(s, within(time.Minute, func(ctx context.Context) error {
		_, err := m.Backup(ctx, &backup)
		return err
	}))
	return backup.Bytes()
}

func (s *site) installPresentPeers(all ...*machine) {
	for _, m := range all {
		m.peers = peersOf(s.voters...)
	}
}

// install starts a new machine, which waits to be added.
func (s *site) install() *machine {
	m := s.newMachine()
	switch s.upkeep {
	case firstList:
		m.peers = s.first
	case atInstallation:
		m.peers = peersOf(slices.Concat(s.voters, []*machine{m})...)
	}
	start(m)
	return m
}

func (s *site) members() []*machine { return slices.Concat(s.voters, s.learners) }

func (s *site) replace() { s.replaceVoter(s.oneOf(s.voters...)) }

func (s *site) replaceVoter(old *machine) {
	isDead := s.oneOf(true, false)
	s.Log("replace", old.id, "which is dead:", isDead)
	if isDead {
		kill(old)
	}
	m := s.install()
	s.change(node.Add(peersOf(m)...), node.Remove(old.id))
	kill(old)
	s.voters[slices.Index(s.voters, old)] = m
	mustServe(m)
}

func (s *site) move() { s.moveMember(s.oneOf(s.members()...)) }

func (s *site) moveMember(m *machine) {
	kill(m)
	m.takeNewAddr()
	s.Log("move", m.id, "to", m.addr)
	s.change(node.SetAddr(m.id, m.addr))
	start(m)
	mustServe(m)
}

func (s *site) loseDisk() { s.emptyMember(s.oneOf(s.members()...)) }

// emptyMember reports whether the operator had to correct the member's Options.Peers.
func (s *site) emptyMember(m *machine) (neededAdvice bool) {
	s.Log("empty", m.id, "whose peers are", m.peers)
	m.wipe()
	start(m)
	err := eventually(m.serves)
	if err == nil {
		return false
	}
	const advice = "none of its Options.Peers answers"
	isRight := func(p raft.Peer) bool { return p.ID != m.id && slices.Contains(peersOf(s.members()...), p) }
	require.False(s, slices.ContainsFunc(m.peers, isRight), "one right address must be enough: %v", err)
	require.Empty(s, m.Status().MismatchedPeers, "the member takes its own leader for a stranger")
	require.ErrorContains(s, err, advice)
	require.Contains(s, fmt.Sprint(m.Health().Problems), advice)
	require.NotNil(s, s.leader())
	require.Contains(s, fmt.Sprint(s.leader().Health().Problems), advice)
	s.Log("correct the peers of", m.id)
	kill(m)
	m.peers = peersOf(s.members()...)
	start(m)
	mustServe(m)
	return true
}

func (s *site) changeLearners() {
	if len(s.learners) > 0 && s.oneOf(true, false) {
		m := s.learners[0]
		s.Log("remove the learner", m.id)
		s.change(node.Remove(m.id))
		kill(m)
		s.learners = s.learners[1:]
		return
	}
	m := s.install()
	s.Log("add the learner", m.id)
	s.change(node.AddLearner(peersOf(m)...))
	s.learners = append(s.learners, m)
	mustServe(m)
}

// cutPower lets a bare majority return first.
func (s *site) cutPower() {
	kill(s.all...)
	s.draw.Shuffle(len(s.voters), func(i, j int) { s.voters[i], s.voters[j] = s.voters[j], s.voters[i] })
	all := s.members()
	s.Log("cut the power, and start", all[0].id, "and", all[1].id)
	start(all[:2]...)
	mustServe(all[:2]...)
	start(all[2:]...)
	mustServe(all[2:]...)
}
