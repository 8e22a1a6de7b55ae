package mesh_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var (
	nameSeeds     = flag.Int("name-seeds", 12, "how many seeds TestNamesUnderFaults plays")
	firstNameSeed = flag.Int("from", 0, "the first seed of TestNamesUnderFaults")
)

const (
	// recoveryTime is how soon after the names are right a deployment must work again.
	recoveryTime = 10 * time.Second
	// reportTime is how long a fault must last until the reports must name it, and nothing else.
	reportTime = 12 * time.Second
)

// nameFault is what a seed draws.
type nameFault struct {
	siteOptions
	// leadsTo is "another member", "the same ID elsewhere" or "another ID elsewhere".
	leadsTo string
	// dialedBy is why processes dial meanwhile: "a reset", "a restart", "a request" or "an install". The last two leave
	// the streams alone.
	dialedBy string
	// names is how many processes have a wrong name, and first is the index of the first of them.
	names, first int
	// otherGroups gives the other deployment's groups other names.
	otherGroups bool
	lasts       time.Duration
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// drawNameFault makes twelve consecutive seeds cover each pair of leadsTo and dialedBy.
func drawNameFault(seed int) nameFault {
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	return nameFault{
		siteOptions: siteOptions{pick(r, carriers...), pick(r, false, true), pick(r, false, true), pick(r, advertisements...)},
		leadsTo:     []string{"another member", "the same ID elsewhere", "another ID elsewhere"}[seed%3],
		dialedBy:    []string{"a reset", "a restart", "a request", "an install"}[seed%4],
		names:       pick(r, 1, 1, 2, 3), first: r.IntN(3), otherGroups: r.IntN(3) == 0,
		lasts: pick(r, reportTime, reportTime, time.Duration(r.Int64N(int64(reportTime)))),
	}
}

func (f nameFault) String() string {
	return fmt.Sprintf("%v: %d names lead to %s for %v, during %s", f.siteOptions, f.names, f.leadsTo, f.lasts, f.dialedBy)
}

// For a while, names lead to another member, or to another deployment.
func TestNamesUnderFaults(t *testing.T) {
	slow.Test(t)
	for seed := *firstNameSeed; seed < *firstNameSeed+*nameSeeds; seed++ {
		bubble.Run(t, fmt.Sprint("seed=", seed), func(t *testing.T) {
			f := drawNameFault(seed)
			defer func() {
				if t.Failed() {
					t.Logf("%v\nreplay: go test ./internal/net/mesh -run TestNamesUnderFaults -name-seeds 1 -from %d", f, seed)
				}
			}()
			f.play(t)
		})
	}
}

// nameRun is the state of one seed.
type nameRun struct {
	nameFault
	*site
	own, others []*process
}

func (f nameFault) play(t *testing.T) {
	r := &nameRun{nameFault: f, site: newSite(t, f.siteOptions)}
	r.own = r.deploy("own", "a", "b")
	if f.otherGroups {
		r.others = r.deploy("other", "c", "d")
	} else {
		r.others = r.deploy("other", "a", "b")
	}
	time.Sleep(2 * time.Second)

	switch f.dialedBy {
	case "a request":
		r.misdirectRequest()
	case "an install":
		r.misdirectInstall()
	default:
		r.misdirectStreams()
	}
	require.True(t, slices.ContainsFunc(r.allWires(), func(w *wire) bool { return w.reached != w.to }), "the fault has had no effect")

	r.setNames(nil)
	deadline := time.Now().Add(recoveryTime)
	require.NoError(t, writeEverywhere(r.own, time.Until(deadline)), "STUCK")
	for _, p := range r.own {
		require.NoError(t, changePriority(p, time.Until(deadline)), "STUCK: a request of %s", p.ID)
	}
	time.Sleep(time.Until(deadline))
	for _, p := range slices.Concat(r.own, r.others) {
		require.Empty(t, p.problems(), "STUCK: %s", p.Addr)
	}
	dials := len(r.allWires())
	time.Sleep(recoveryTime)
	require.Empty(t, r.allWires()[dials:], "REDIALED although all is well")
}

// wrongFor returns the process to which the outdated name of p leads.
func (r *nameRun) wrongFor(p *process) *process {
	i := slices.Index(r.own, p)
	switch r.leadsTo {
	case "another member":
		return r.own[(i+1)%3]
	case "the same ID elsewhere":
		return r.others[i]
	}
	return r.others[(i+1)%3]
}

func (r *nameRun) misdirectStreams() {
	moved := slices.Concat(r.own, r.own)[r.first:][:r.names]
	r.setNames(func(_, to *process) *process {
		if slices.Contains(moved, to) {
			return r.wrongFor(to)
		}
		return to
	})
	for _, w := range r.allWires() {
		if slices.Contains(moved, w.to) {
			_ = w.Close()
		}
	}
	if r.dialedBy == "a restart" {
		for _, p := range moved {
			p.stop()
			p.start()
		}
	}
	time.Sleep(max(r.lasts, time.Second))
	if r.lasts < reportTime {
		return
	}
	for _, p := range r.own {
		for _, to := range moved {
			if to != p {
				require.Contains(r.t, fmt.Sprint(p.problems()), "the address has reached "+string(r.wrongFor(to).ID),
					"UNREPORTED by %s: the name of %s", p.ID, to.ID)
			}
		}
	}
	for _, p := range slices.Concat(r.own, r.others) {
		for _, f := range p.problems() {
			if f.Kind == "mismatched" {
				// With one wrong name, the real member still reaches its peers, which proves that it is sound.
				require.Greater(r.t, r.names, 1, "BLAMED by %s: %v", p.Addr, f)
				require.Contains(r.t, f.Text, "another deployment", "BLAMED by %s", p.Addr)
			}
		}
	}
}

// roles returns the leader of the first group, and one of its followers.
func (r *nameRun) roles() (leader, follower *process) {
	i := slices.IndexFunc(r.own, func(p *process) bool { return p.nodes[0].Status().Role == node.Leader })
	require.GreaterOrEqual(r.t, i, 0, "there is no leader")
	return r.own[i], r.own[(i+1+r.first%2)%3]
}

// misdirectLeader makes the leader's name wrong for a follower, after that follower has dialed it spared times.
func (r *nameRun) misdirectLeader(leader, follower *process, spared int) {
	r.setNames(func(from, to *process) *process {
		if from != follower || to != leader {
			return to
		}
		spared--
		if spared >= 0 {
			return to
		}
		return r.wrongFor(to)
	})
}

func (r *nameRun) misdirectRequest() {
	leader, follower := r.roles()
	r.misdirectLeader(leader, follower, 0)
	_ = changePriority(follower, max(r.lasts, time.Second))
}

func (r *nameRun) misdirectInstall() {
	leader, follower := r.roles()
	follower.stop()
	time.Sleep(5 * time.Second)
	for range 5 {
		require.NoError(r.t, writeEverywhere(r.own, time.Minute))
	}
	_, err := leader.nodes[0].Snapshot(r.t.Context())
	require.NoError(r.t, err)
	time.Sleep(time.Second)
	r.misdirectLeader(leader, follower, 2) // spare the two streams
	follower.start()
	time.Sleep(max(r.lasts, 3*time.Second))
}

// changePriority makes a change that a follower must forward in a call, and requires it to take effect in the process's own
// group. Lowering a follower's priority moves no leader.
func changePriority(p *process, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	n := p.nodes[0]
	return retry(ctx, func() error {
		if n.Status().Role == node.Leader {
			return nil
		}
		own, _ := n.Status().Configuration.Peer(p.ID)
		if _, err := n.ChangePeers(ctx, node.SetPriority(p.ID, own.Priority-1)); err != nil {
			return err
		}
		time.Sleep(200 * time.Millisecond)
		if now, _ := n.Status().Configuration.Peer(p.ID); now.Priority == own.Priority {
			return fmt.Errorf("the change has not reached the group of %s", p.Addr)
		}
		return nil
	})
}

// Whatever processes advertise, each makes two streams to each peer, once.
func TestHealthyConnectionsAreNotRedialed(t *testing.T) {
	slow.Test(t)
	for i, advertise := range advertisements {
		for j, via := range carriers {
			o := siteOptions{via: via, advertise: advertise, hosts: (i+j)%2 == 0, wildcard: i < 2}
			bubble.Run(t, o.String(), func(t *testing.T) {
				s := newSite(t, o)
				all := s.deploy("own", "a", "b")
				time.Sleep(90 * time.Second)
				require.NoError(t, writeEverywhere(all, time.Second))
				require.Len(t, s.allWires(), 12)
			})
		}
	}
}

// A drain removes a Host's last replica from its group, and then deletes that replica.
func TestDeletionOfARemovedReplicaLeavesTheConnectionsAlone(t *testing.T) {
	slow.Test(t)
	for _, via := range carriers {
		for _, leader := range []raft.PeerID{"n1", "n3"} {
			bubble.Run(t, via.name+","+string(leader), func(t *testing.T) {
				s := newSite(t, siteOptions{via: via, advertise: "configured", hosts: true})
				all := s.deploy("own", "a")
				_, err := all[0].nodes[0].TransferLeadership(t.Context(), leader)
				require.NoError(t, err)
				time.Sleep(2 * time.Second)

				_, err = all[0].nodes[0].ChangePeers(t.Context(), node.Remove("n3"))
				require.NoError(t, err)
				require.NoError(t, all[2].host.Remove(t.Context(), "a"))

				for range 20 {
					time.Sleep(time.Second)
					for _, p := range all[:2] {
						require.NoError(t, p.transport.PeerError(all[2].Addr))
					}
				}
			})
		}
	}
}

// One of a Host's groups runs on n3, and one is mismatched there. n3 lacks more groups than a ping can ask for.
func TestFaultsOfOtherGroupsLeaveTheConnectionsAlone(t *testing.T) {
	slow.Test(t)
	for _, via := range carriers {
		bubble.Run(t, via.name, func(t *testing.T) {
			s := newSite(t, siteOptions{via: via, advertise: "private", hosts: true})
			all := s.deploy("own", "a")
			time.Sleep(2 * time.Second)
			for i := range 20 {
				for _, p := range all[:2] {
					p.startGroup(raft.GroupID(fmt.Sprint("g", i)), p.peers)
				}
			}
			all[2].startGroup("g0", all[2].peers[2:])
			for range 30 {
				r := &transport.Request{Cluster: "c", Group: "g1", From: "n1", To: "n3"}
				_, err := all[0].transport.Call(t.Context(), all[2].Addr, r)
				require.ErrorIs(t, err, transport.ErrNoMember)
				require.NoError(t, all[0].transport.PeerError(all[2].Addr))
				time.Sleep(time.Second)
			}
			for _, w := range s.allWires() {
				require.False(t, w.isClosed.Load(), "a connection from %s to %s", w.from.ID, w.to.ID)
			}
		})
	}
}

// Two Hosts share only groups with a learner. n1 writes to a group that has stopped on n2, while their other groups sleep.
func TestMissingLearnerIsNoProblemOfSleepingGroups(t *testing.T) {
	slow.Test(t)
	bubble.Run(t, carriers[0].name, func(t *testing.T) {
		s := newSite(t, siteOptions{via: carriers[0], advertise: "configured", hosts: true})
		all := s.deploy("own")
		start := func(group raft.GroupID, voter, learner *process) {
			for _, p := range []*process{voter, learner} {
				n, err := p.host.Start(node.Options{Group: group, Peers: []raft.Peer{voter.Peer}, Learners: []raft.Peer{learner.Peer},
					StateMachine: stateless{}, Bootstrap: node.BootstrapIfEmpty})
				require.NoError(t, err)
				p.nodes = append(p.nodes, n)
			}
			time.Sleep(20 * time.Second)
		}
		start("busy", all[0], all[1])
		start("follows", all[1], all[0])
		start("leads", all[0], all[1])
		write := func() {
			for range 10 {
				_, err := all[0].nodes[0].Apply(t.Context(), []byte("x"))
				require.NoError(t, err)
				time.Sleep(time.Second)
			}
		}
		write()

		require.NoError(t, all[1].nodes[0].Stop(t.Context()))
		write()

		require.ErrorContains(t, all[0].transport.PeerError(all[1].Addr), "does not run n2 of group busy")
		for _, n := range all[0].nodes[1:] {
			require.True(t, n.Status().Sleeping)
			require.Empty(t, n.Health().Problems)
		}
	})
}

// A deployment starts for the first time while all its names lead to an older one.
func TestNewGroupOutlastsWrongNames(t *testing.T) {
	slow.Test(t)
	for _, via := range carriers {
		bubble.Run(t, via.name, func(t *testing.T) {
			s := newSite(t, siteOptions{via: via, advertise: "none"})
			old := s.deploy("old", "a")
			s.setNames(func(_, to *process) *process { return old[to.ID[1]-'1'] })
			time.AfterFunc(5*time.Second, func() { s.setNames(nil) })
			began := time.Now()
			s.deploy("new", "a")
			require.Less(t, time.Since(began), 5*time.Second+recoveryTime)
		})
	}
}

// No transport keeps connections to or from a learner, so only the messages say whom to expect.
func TestLearnerOutlastsWrongNames(t *testing.T) {
	slow.Test(t)
	for i, via := range carriers {
		bubble.Run(t, via.name, func(t *testing.T) {
			s := newSite(t, siteOptions{via: via, advertise: "private", hosts: i == 0})
			all, others := s.deploy("own", "a"), s.deploy("other", "a")
			learner := s.newProcess(raft.Peer{ID: "n4", Addr: "n4-own.raft.test:7000"}, all[0].peers, all[0].groups)
			learner.start()
			_, err := all[0].nodes[0].ChangePeers(t.Context(), node.AddLearner(learner.Peer))
			require.NoError(t, err)
			all = append(all, learner)
			for _, misdirect := range []func(from, to *process) bool{
				func(_, to *process) bool { return to == learner },
				func(from, _ *process) bool { return from == learner },
			} {
				require.NoError(t, writeEverywhere(all, recoveryTime))
				s.setNames(func(from, to *process) *process {
					if misdirect(from, to) {
						return others[(int(to.ID[1]-'1')+i)%3] // the same ID, or another one
					}
					return to
				})
				for _, w := range s.allWires() {
					if misdirect(w.from, w.to) {
						_ = w.Close()
					}
				}
				require.Error(t, writeEverywhere(all, reportTime))
				require.Contains(t, fmt.Sprint(all[0].problems(), all[1].problems(), all[2].problems(), learner.problems()),
					"the address has reached n")
				s.setNames(nil)
			}
			require.NoError(t, writeEverywhere(all, recoveryTime))
		})
	}
}

// A member that restarts with an empty directory and bootstraps a second group stops serving when the first group's leader
// reaches it. Its dead predecessor must not make it look like another deployment, which would get no messages.
func TestSecondGroupAtTheRightAddressIsStoppedAtOnce(t *testing.T) {
	slow.Test(t)
	for _, via := range carriers {
		bubble.Run(t, via.name, func(t *testing.T) {
			s := newSite(t, siteOptions{via: via, advertise: "configured"})
			r := nameRun{site: s, own: s.deploy("own", "a")}
			time.Sleep(2 * time.Second)
			_, p := r.roles()
			s.setNames(func(_, _ *process) *process { return nil })
			p.stop()
			p.dir, p.peers = t.TempDir(), []raft.Peer{p.Peer}
			p.start()
			require.NoError(t, writeEverywhere([]*process{p}, 2*time.Second))
			s.setNames(nil)
			time.Sleep(time.Second)
			require.NotEmpty(t, p.nodes[0].Status().MismatchedPeers)
			require.NotEqual(t, node.Leader, p.nodes[0].Status().Role)
		})
	}
}

// The streams lead to the right leader, but a new connection for a forwarded change leads to the other deployment's leader.
func TestChangeDoesNotTakeEffectInAnotherDeployment(t *testing.T) {
	slow.Test(t)
	for i, via := range carriers {
		for _, isTwinDown := range []bool{false, true} {
			bubble.Run(t, fmt.Sprint(via.name, ",isTwinDown=", isTwinDown), func(t *testing.T) {
				s := newSite(t, siteOptions{via: via, advertise: "private", hosts: i == 0})
				own, other := s.deploy("own", "a"), s.deploy("other", "a")
				for _, all := range [][]*process{own, other} {
					_, err := all[0].nodes[0].TransferLeadership(t.Context(), "n1")
					require.NoError(t, err)
				}
				require.NoError(t, writeEverywhere(append(own, other...), recoveryTime))
				change := node.Remove("n3")
				if isTwinDown {
					// The twin has the sender's ID in the other deployment.
					other[1].stop()
					time.Sleep(10 * time.Second)
					change = node.Remove("n2")
				}
				time.Sleep(2 * time.Second)
				s.setNames(func(_, to *process) *process { return other[to.ID[1]-'1'] })
				time.AfterFunc(5*time.Second, func() { s.setNames(nil) })

				require.NoError(t, retry(t.Context(), func() error {
					_, err := own[1].nodes[0].ChangePeers(t.Context(), change)
					return err
				}))

				require.Len(t, other[0].nodes[0].Status().Configuration.Voters, 3)
				require.Len(t, own[0].nodes[0].Status().Configuration.Voters, 2)
			})
		}
	}
}

// The leader takes the request of a restarted voter at once, although that voter is a new process.
func TestRestartedVoterForwardsAChangeAtOnce(t *testing.T) {
	slow.Test(t)
	for i, via := range carriers {
		bubble.Run(t, via.name, func(t *testing.T) {
			s := newSite(t, siteOptions{via: via, advertise: "none", hosts: i == 0})
			r := nameRun{site: s, own: s.deploy("own", "a", "b")}
			_, p := r.roles()
			p.stop()
			time.Sleep(10 * time.Second)
			p.start()
			_, err := p.nodes[0].WaitLeader(t.Context())
			require.NoError(t, err)
			began := time.Now()

			_, err = p.nodes[0].ChangePeers(t.Context(), node.SetPriority(p.ID, -1))

			require.NoError(t, err)
			require.Less(t, time.Since(began), 100*time.Millisecond)
		})
	}
}

// A member gets an empty disk while its name leads to an empty member of another deployment, which joins in its place.
func TestEmptyMemberDisplacesAnAdoptedStranger(t *testing.T) {
	slow.Test(t)
	for i, via := range carriers {
		bubble.Run(t, via.name, func(t *testing.T) {
			s := newSite(t, siteOptions{via: via, advertise: "private", hosts: i == 0})
			r := nameRun{site: s, own: s.deploy("own", "a")}
			_, p := r.roles()
			stranger := s.newProcess(raft.Peer{ID: p.ID, Addr: "other.raft.test:7000"}, p.peers, p.groups)
			stranger.start()
			s.setNames(func(_, to *process) *process {
				if to == p {
					return stranger
				}
				return to
			})
			p.stop()
			require.NoError(t, writeEverywhere([]*process{stranger}, recoveryTime))
			p.dir = t.TempDir()
			p.start()

			s.setNames(nil)

			require.NoError(t, writeEverywhere(r.own, recoveryTime))
		})
	}
}

// Without streams, the answer to a call shows that it has reached the wrong process.
func TestCallSaysWhomItHasReachedAndDialsAgain(t *testing.T) {
	for _, via := range carriers {
		bubble.Run(t, via.name, func(t *testing.T) {
			network := new(memoryNetwork)
			via := via.over(network)
			a, c := via.open(t, "a:1"), via.open(t, "b:1")
			meshtest.Member(t, a, "c", "A")
			meshtest.Member(t, c, "c", "C")
			_, err := meshtest.Fetch(a, "b:1")
			require.ErrorIs(t, err, transport.ErrNoMember)
			require.ErrorContains(t, err, `the address has reached C (advertised as "b:1") instead of B`)

			meshtest.Serving(t, via.open(t, "b:1"), meshtest.ChunkOf(1))
			time.Sleep(time.Second)
			_, err = meshtest.Fetch(a, "b:1")
			require.NoError(t, err)
		})
	}
}
