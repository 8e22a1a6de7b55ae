package sim

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Most of these scenarios are failures that other systems with sleeping groups have reported.

// calmHosts returns three hosts without random faults.
func calmHosts(groups int) *swarm.Hosts {
	var h swarm.Hosts
	for i := range groups {
		w := calm(3)
		w.Limits.Group, w.Limits.SuspicionTimeout = swarm.GroupID(i), 3*w.Heartbeat
		w.Leases.On = true // so no wall clock jumps, which would give the groups a turn
		w.Limits.Replication.BatchBytes, w.RestartTime = 1<<20, 0
		h.Groups = append(h.Groups, *w)
	}
	return &h
}

// playOnHosts runs a script once all groups sleep, and then heals and checks them.
func playOnHosts(t *testing.T, w *swarm.Hosts, script func(s *site)) {
	t.Helper()
	report(t, Run(Config{Swarm: calm(1), Script: func(c *Cluster) {
		s := c.newSite(w)
		s.settle()
		script(s)
		s.repair()
		s.settle()
		s.end(nil)
	}}).Failure)
}

// roles returns the members of a group of three.
func roles(g *Cluster) (leader, follower, other *member) {
	l := g.leader()
	return l, g.members[(l.Index+1)%3], g.members[(l.Index+2)%3]
}

// traffic counts the messages of groups during some election timeouts.
func (s *site) traffic(timeouts time.Duration) (n int) {
	s.loses = func(msg *raft.Message) bool {
		if msg.Group != liveness.Group {
			n++
		}
		return false
	}
	s.elapse(timeouts * s.election)
	s.loses = nil
	return n
}

func (s *site) requireTerms(want []raft.Term) {
	s.first().check(slices.Equal(want, s.terms()), "I34 stable leadership",
		"the terms were %v, and are %v", want, s.terms())
}

func TestScenarioHostsIdleForLong(t *testing.T) {
	playOnHosts(t, calmHosts(4), func(s *site) {
		terms, n := s.terms(), s.traffic(150)
		s.first().check(n == 0, fallsSilent, "idle groups send %d messages", n)
		for _, g := range s.groups {
			s.serves(g)
		}
		s.elapse(3 * s.election)
		s.requireTerms(terms)
	})
}

// CockroachDB 9372: only the leader fell asleep, and its followers held an election.
func TestScenarioHostsLoseTheOfferToSleep(t *testing.T) {
	playOnHosts(t, calmHosts(1), func(s *site) {
		g, terms, lost := s.first(), s.terms(), 0
		s.loses = func(msg *raft.Message) bool {
			b, ok := msg.Body.(*message.Heartbeat)
			if ok && b.Support.Sleep {
				lost++
			}
			return ok && b.Support.Sleep && lost <= 4
		}
		g.writeOne(g.leader())
		s.elapse(noticeTimeouts * s.election)
		require.Positive(t, lost)
		for _, m := range g.members {
			g.check(m.Status.Asleep, fallsSilent, "m%d is awake", m.Index)
		}
		s.requireTerms(terms)
	})
}

// A member catches up by a snapshot, and the probe that follows it is lost. It has the whole log,
// but until it has answered a probe it would never be handed leadership.
func TestScenarioHostsLoseAProbe(t *testing.T) {
	playOnHosts(t, calmHosts(1), func(s *site) {
		g, lost := s.first(), 0
		l, m, _ := roles(g)
		s.loses = func(msg *raft.Message) bool {
			b, ok := msg.Body.(*message.AppendEntries)
			if ok && msg.To == m.ID && b.Probe != 0 && m.Status.Snapshot.Last == l.Status.Last {
				lost++
				return lost <= 3
			}
			return ok && msg.To == m.ID && len(b.Entries) > 0
		}
		g.writeOne(l)
		s.elapse(30 * s.election) // the log is no longer kept for it
		l.snapshots.Request()
		s.elapse(noticeTimeouts * s.election)
		require.Positive(t, lost)
	})
}

// A member of a sleeping group is created again, empty, and then gets an old heartbeat. That is no
// sign that the leader knows of it, whether it offers sleep or not. It may not even say where the
// leader is.
func TestScenarioHostsHearAnOldHeartbeat(t *testing.T) {
	for _, v := range []struct{ sleep, addr bool }{{false, true}, {true, true}, {true, false}} {
		playOnHosts(t, calmHosts(1), func(s *site) {
			g := s.first()
			l, m, _ := roles(g)
			var old []byte
			s.loses = func(msg *raft.Message) bool {
				b, ok := msg.Body.(*message.Heartbeat)
				if ok && msg.To == m.ID && old == nil && b.Round != 0 && b.Support.Sleep == v.sleep {
					b.Addr = ""
					if v.addr {
						b.Addr = l.addr
					}
					old = transport.Encode(nil, msg)
				}
				return false
			}
			for range 2 {
				g.readIn(mode{}, nil, l, 0)
				s.elapse(5 * s.election)
			}
			require.NotNil(t, old)
			for range 8 { // half the time it is given its first peers, and so knows the address
				s.loses = func(msg *raft.Message) bool {
					return msg.From == m.ID && msg.Group != liveness.Group
				}
				m.remove(s.election / 100)
				for range 4 {
					s.elapse(s.election / 100)
					g.links[l.Index*len(g.members)+m.Index].deliver(old)
				}
				require.Equal(t, l.ID, m.Status.Leader)
				s.loses = nil
				s.settle()
			}
		})
	}
}

// CockroachDB 9446: a dead machine kept all its groups awake.
func TestScenarioHostsSleepBesideADeadOne(t *testing.T) {
	playOnHosts(t, calmHosts(6), func(s *site) {
		s.begin(powerLoss, s.first().leader())
		for _, g := range s.groups {
			s.serves(g)
		}
		s.settle()
		n := s.traffic(100)
		s.first().check(n <= 2*len(s.groups), fallsSilent, "the groups send %d messages", n)
	})
}

// CockroachDB 51894: a machine was unreachable for a moment, and all groups woke at once.
func TestScenarioHostsWakeGroupsGradually(t *testing.T) {
	slow.Test(t)
	playOnHosts(t, calmHosts(80), func(s *site) {
		h, first := s.hosts[0], 0
		spared := slices.DeleteFunc(slices.Clone(s.groups), func(g *Cluster) bool {
			return g.leader().host == h
		})
		for _, i := range s.first().others(h.index) {
			s.hosts[i].livenessLinks[h.index].disconnect()
		}
		h.pause(s.election)
		until := s.now + 3*s.election
		for s.first().step(until) {
			first = cmp.Or(first, len(h.livenessOutput.Wake)) // later batches grow, if nothing lags
		}
		require.Positive(t, first)
		s.first().check(first < len(s.groups), "I31 bounds", "%d groups are woken at once", first)
		for _, g := range spared {
			g.check(g.history.Elections == 1, "I34 stable leadership", "a follower's pause deposes")
		}
	})
}

// TiKV 8216: a request for its vote made a sleeper believe that it had just heard its leader.
func TestScenarioHostsVoteWhenWoken(t *testing.T) {
	playOnHosts(t, calmHosts(6), func(s *site) {
		s.begin(powerLoss, s.first().leader())
		s.await(catchesUp, 2, s.groups, s.lags)
	})
}

// TiKV 16429: the only follower that could be elected slept on.
func TestScenarioHostsWakeTheOnlyElectable(t *testing.T) {
	playOnHosts(t, calmHosts(1), func(s *site) {
		g := s.first()
		l, ahead, behind := roles(g)
		g.firing = true
		g.cutFor(never, []int{l.Index}, []int{behind.Index})
		g.writeOne(l)
		s.elapse(5 * s.election)
		g.cutFor(never, []int{l.Index}, []int{ahead.Index})
		s.out = []*member{l}
		s.await(catchesUp, 5, s.groups, s.lags)
		s.elapse(2 * noticeTimeouts * s.election) // the old leader must notice, too
		g.firing = false
	})
	for _, o := range []outage{powerLoss, silentStop} {
		playOnHosts(t, calmHosts(2), func(s *site) {
			g := s.first()
			l, ahead, behind := roles(g)
			behind.stop(never)
			g.writeOne(l)
			s.elapse(5 * s.election)
			g.check(ahead.Status.Asleep, fallsSilent, "a stopped member keeps its group awake")
			s.begin(o, l)
			behind.boot()
			s.await(catchesUp, 5, s.groups, s.lags)
			require.Same(t, ahead, g.leader())
		})
	}
}

// TiKV 18916: the leaders on a hung disk stayed in office, because their machine still answered.
func TestScenarioHostsLeaveAHungDisk(t *testing.T) {
	playOnHosts(t, calmHosts(13), func(s *site) {
		l := s.first().leader()
		require.True(t, slices.ContainsFunc(s.groups[1:], func(g *Cluster) bool {
			return g.leader().host == l.host
		}), "a group that is never used has its leader there")
		s.out = l.host.members
		hungDisk.begin(l)
		s.first().writeOne(l)
		s.await(catchesUp, 8, s.groups, s.lags)
		s.checkVerdicts()
	})
}

// raft-engine lost entries when a move of them was aborted. Here a loss of power is tried at each
// step of the moves, beside a group that was removed.
func TestScenarioHostsAbortAMove(t *testing.T) {
	w := calmHosts(3)
	for i := range w.Groups {
		w.Groups[i].SegmentBytes, w.Groups[i].ValueBytes = 2048, 2048
	}
	w.Groups[0].SnapshotEvery = 3
	playOnHosts(t, w, func(s *site) {
		busy, quiet, h := s.groups[0], s.groups[1], s.hosts[0]
		quiet.writeTo(quiet.leader(), commands{n: 6, bytes: 500}) // a move takes several steps
		s.elapse(s.election)
		h.members[1].stop(never) // so it takes no snapshot
		h.members[2].remove(never)
		h.volume.Audit()
		s.out = h.members[1:]
		h.volume.Reclaims = func() bool {
			h.volume.Audit()
			return s.counts["a move"] > 0 && s.draw.Chance(0.1)
		}
		for range 40 {
			if l := busy.leader(); l != nil {
				busy.writeTo(l, commands{n: 2, bytes: 1500})
			}
			s.elapse(s.election / 2)
		}
		h.volume.Reclaims = func() bool { return false }
		h.boot()
		h.volume.Reclaim()
		h.volume.CheckSize()
		require.Positive(t, s.counts["a move"])
		require.Positive(t, s.counts["power fails while space is reclaimed"])
	})
}

// A member that starts empty knows nobody, so its leader has to find it.
func TestScenarioHostsCreateAMemberAgain(t *testing.T) {
	playOnHosts(t, calmHosts(2), func(s *site) {
		_, m, _ := roles(s.first())
		m.remove(70 * s.election)
		s.elapse(70 * s.election)
		s.await(catchesUp, noticeTimeouts, s.groups, s.lags)
	})
}

// A learner that has missed its removal asks for no votes, so no refusal tells it.
func TestScenarioHostsForgetALearner(t *testing.T) {
	playOnHosts(t, calmHosts(1), func(s *site) {
		g := s.first()
		l, _, m := roles(g)
		edit := func(kind message.EditKind) {
			g.askChange(l, []message.Edit{{Kind: kind, Peers: []raft.Peer{{ID: m.ID}}}}, 0, 0)
			s.elapse(5 * s.election)
		}
		edit(message.EditDemote)
		s.loses = func(msg *raft.Message) bool { return msg.To == m.ID }
		edit(message.EditRemove)
		require.Len(t, g.group(), 2)
		s.loses = nil
		s.elapse(25 * s.election)
		n := s.traffic(40)
		g.check(n <= 20, fallsSilent, "a former learner causes %d messages", n)
	})
}

// Two removed members are restarted. One asks the other for votes, which does not know that it is
// removed. The other must not turn each request into a question to the group.
func TestScenarioHostsForgetTwoMembers(t *testing.T) {
	playOnHosts(t, calmHosts(1), func(s *site) {
		g := s.first()
		l, heir, m := roles(g)
		for _, edits := range [][]message.Edit{
			edit(message.EditRemove, heir), edit(message.EditRemove, m),
			edit(message.EditAdd, heir), edit(message.EditRemove, l),
		} {
			g.askChange(l, edits, 0, 0)
			s.elapse(5 * s.election)
		}
		require.Equal(t, []*member{heir}, g.group())
		l.stop(s.election)
		m.stop(s.election)
		s.elapse(25 * s.election)
		n := 0
		s.loses = func(msg *raft.Message) bool {
			_, asks := msg.Body.(*message.AskMembers)
			n += int(record.Bit(asks && msg.To == heir.ID))
			return false
		}
		s.elapse(60 * s.election)
		g.check(n <= 15, fallsSilent, "former members ask the group %d times", n)
	})
}

// A disk is full for so short a time that a reply says so, and no Host heartbeat does.
func TestScenarioHostsForgetAFullDisk(t *testing.T) {
	playOnHosts(t, calmHosts(1), func(s *site) {
		s.loses = func(msg *raft.Message) bool {
			if r, ok := msg.Body.(*message.HeartbeatReply); ok && r.Support.Sleep {
				r.DiskFull, s.loses = true, nil
			}
			return false
		}
		s.first().writeOne(s.first().leader())
		for i := 0; s.loses != nil && i < 30; i++ {
			s.elapse(s.election / 10)
		}
		require.Nil(t, s.loses)
		// After an election timeout, the review of a wrong clock would correct the report, too.
		for _, wait := range []time.Duration{s.election * 3 / 4, 3 * s.election} {
			s.elapse(wait)
			v := s.first().leader().verdict()
			s.first().check(len(v.Problems) == 0, sleepingVerdict, "the leader says %+v", v)
		}
	})
}

// A follower on a hung disk can't vote, but must not send its reads to a former leader for long.
func TestScenarioHostsDropAFormerLeaderDespiteAHungDisk(t *testing.T) {
	playOnHosts(t, calmHosts(1), func(s *site) {
		l, m, _ := roles(s.first())
		s.begin(hungDisk, m)
		s.elapse(6 * s.election)
		require.True(t, m.Status.LeaderLive)
		l.stop(never)
		s.elapse(4 * s.election)
		m.c.check(!m.Status.LeaderLive, noFalseSleep, "m%d still relies on its leader", m.Index)
	})
}

// A host restarts, and gets a last heartbeat of a peer that then dies. That heartbeat has no
// address.
func TestScenarioHostsGetAHeartbeatWithoutAnAddress(t *testing.T) {
	playOnHosts(t, calmHosts(1), func(s *site) {
		l, m, _ := roles(s.first())
		var last []byte
		s.loses = func(msg *raft.Message) bool {
			if _, ok := msg.Body.(*message.HostHeartbeat); ok && msg.From == m.ID && msg.To == l.ID {
				last = transport.Encode(nil, msg)
			}
			return false
		}
		s.elapse(s.election)
		m.remove(never)
		s.begin(powerLoss, m)
		l.host.crash(false, never)
		l.host.boot()
		l.host.receiveHeartbeat(last)
		s.settle()
		s.first().askTransfer(s.first().leader(), l.ID)
		s.elapse(3 * s.election)
		require.Same(t, l, s.first().leader())
		s.repair()
		s.await(catchesUp, noticeTimeouts, s.groups, s.lags)
	})
}

// No later heartbeat corrects an overtaken one, in which the leader says that it is blocked.
func TestScenarioHostsIgnoreAnOldHeartbeat(t *testing.T) {
	playOnHosts(t, calmHosts(1), func(s *site) {
		l, m, _ := roles(s.first())
		var old raft.Message
		s.loses = func(msg *raft.Message) bool {
			if _, ok := msg.Body.(*message.Heartbeat); ok && msg.To == m.ID {
				old = *msg
			}
			return false
		}
		s.first().writeOne(l)
		s.elapse(3 * s.election)
		blocked := *old.Body.(*message.Heartbeat)
		blocked.Round, blocked.Blocked, old.Body = blocked.Round-1, true, &blocked
		m.deliver(old)
		n := s.traffic(5)
		m.c.check(n == 1, fallsSilent, "%d messages follow, not just the reply", n)
	})
}

// A voter has elected the first leader, and stored none of its entries. Another is emptied while
// that leader is down. The two are a majority, and must wait for it.
func TestScenarioHostsBootstrapOnce(t *testing.T) {
	report(t, Run(Config{Swarm: calm(1), Script: func(c *Cluster) {
		s := c.newSite(calmHosts(1))
		g := s.first()
		s.loses = func(msg *raft.Message) bool {
			_, appends := msg.Body.(*message.AppendEntries)
			return appends && g.member(msg.To).Index == (g.member(msg.From).Index+1)%3
		}
		s.elapse(5 * s.election)
		l, late, emptied := roles(g)
		g.writeOne(l)
		s.elapse(s.election)
		require.False(t, late.OnDisk().Founded())
		s.begin(powerLoss, l)
		emptied.remove(s.election)
		s.loses = nil
		s.elapse(30 * s.election)
		g.check(!late.Configuration().Founded(), "I37 incarnations", "the group is founded again")
		s.repair()
		s.settle()
		s.end(nil)
	}}).Failure)
}
