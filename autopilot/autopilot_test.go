package autopilot_test

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

type stateless struct{}

func (stateless) Apply(raft.Entry) any                           { return nil }
func (stateless) Snapshot() (fsm.Saver, error)                   { return stateless{}, nil }
func (stateless) Restore(fsm.SnapshotReader) error               { return nil }
func (stateless) Save(context.Context, fsm.SnapshotWriter) error { return nil }
func (stateless) Release()                                       {}

// site is machines in virtual time. Each has a digit as its id and rank, and the address m<id>:1
// unless it is in moved.
type site struct {
	*testing.T
	autopilot.Options
	template node.Options
	network  *transport.Network
	dir      string
	moved    map[rune]string
	hosts    atomic.Pointer[[]string] // see useName
	pilots   [10]*autopilot.Pilot
	ports    [10]transport.Transport

	witnesses string // their ids
}

func inSite(t *testing.T, f func(*site)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, network: transport.NewNetwork(1), dir: t.TempDir(), Options: autopilot.Options{
			Seeds: []string{"m0:1", "m1:1", "m2:1"}, Expect: 3, Admit: autopilot.AdmitAll,
			StableAfter: time.Second, DeadAfter: 5 * time.Second,
		}}
		s.moved = map[rune]string{}
		defer s.stop("0123456789")
		f(s)
	})
}

// neighbor returns another deployment on the same network. Its machines have the addresses x<id>:1.
func (s *site) neighbor() *site {
	n := &site{T: s.T, Options: s.Options, network: s.network, dir: s.TempDir()}
	n.moved, n.LookupHost = map[rune]string{}, nil
	for _, id := range "0123456789" {
		n.moved[id] = "x" + string(id) + ":1"
	}
	s.Cleanup(func() { n.stop("0123456789") })
	return n
}

func (s *site) addr(id rune) string { return cmp.Or(s.moved[id], "m"+string(id)+":1") }

// useName has the seeds come from a name that lists these machines, wherever they are.
func (s *site) useName(ids string) {
	s.Seeds, s.SeedName = nil, "group.test:1"
	var hosts []string
	for _, id := range ids {
		hosts = append(hosts, strings.TrimSuffix(s.addr(id), ":1"))
	}
	s.hosts.Store(&hosts)
	if s.LookupHost == nil {
		s.LookupHost = func(context.Context, string) ([]string, error) { return *s.hosts.Load(), nil }
	}
}

func (s *site) member(id rune) node.Options {
	o, name := s.template, string(id)
	if s.ports[id-'0'] == nil {
		s.ports[id-'0'] = s.network.Transport(s.addr(id))
	}
	o.ID, o.Dir, o.Transport = raft.PeerID(name), filepath.Join(s.dir, name), s.ports[id-'0']
	o.StateMachine, o.Labels = stateless{}, map[string]string{autopilot.RankLabel: name}
	o.Witness = strings.ContainsRune(s.witnesses, id)
	o.HeartbeatInterval, o.Logger = time.Second/3, slog.New(slog.NewTextHandler(s.Output(), nil))
	return o
}

// try starts machines at the same time, and gives them 20 seconds.
func (s *site) try(ids string) error {
	ctx, cancel := context.WithTimeout(s.Context(), 20*time.Second)
	defer cancel()
	var starts sync.WaitGroup
	errs := make([]error, len(ids))
	for i, id := range ids {
		starts.Go(func() { s.pilots[id-'0'], errs[i] = autopilot.Start(ctx, s.member(id), s.Options) })
	}
	starts.Wait()
	return errors.Join(errs...)
}

func (s *site) start(ids string) {
	s.Helper()
	require.NoError(s, s.try(ids))
}

func (s *site) stop(ids string) {
	for _, id := range ids {
		if p := s.pilots[id-'0']; p != nil {
			require.NoError(s, p.Stop(context.Background()))
		}
		if t := s.ports[id-'0']; t != nil {
			require.NoError(s, t.Close())
		}
		s.pilots[id-'0'], s.ports[id-'0'] = nil, nil
	}
}

func (s *site) wipe(ids string) {
	s.stop(ids)
	for _, id := range ids {
		require.NoError(s, os.RemoveAll(filepath.Join(s.dir, string(id))))
	}
}

func ids(peers []raft.Peer) string {
	var list []string
	for _, p := range peers {
		list = append(list, string(p.ID))
	}
	slices.Sort(list)
	return strings.Join(list, "")
}

// await waits for a healthy group of these members, and returns its leader.
func (s *site) await(voters, learners string) (leader *autopilot.Pilot) {
	s.Helper()
	require.Eventually(s, func() bool {
		return slices.ContainsFunc(s.pilots[:], func(p *autopilot.Pilot) bool {
			leader = p
			if p == nil {
				return false
			}
			c, h := p.Node().Status().Configuration, p.Node().Health()
			return h.Leads && h.OK() && ids(c.Voters) == voters && ids(c.Learners) == learners
		})
	}, time.Minute, time.Second)
	return leader
}

// members returns all members in the configuration of a machine.
func (s *site) members(id rune) string {
	c := s.pilots[id-'0'].Node().Status().Configuration
	return ids(c.Members())
}

// write has a machine apply a command, and repeats that if the leader changes meanwhile.
func (s *site) write(id rune) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 30*time.Second)
	defer cancel()
	for {
		_, err := s.pilots[id-'0'].Node().Apply(ctx, []byte("x"))
		if !errors.Is(err, raft.ErrLeadershipLost) {
			require.NoError(s, err)
			return
		}
	}
}

// TestScaling does what a StatefulSet does, with the settings of examples/kv/kubernetes.yaml.
func TestScaling(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.Voters = 5
		s.start("012")
		require.Contains(s, s.await("012", "").Doing(), "has 3 voters and should have 5")
		s.template.Bootstrap = node.BootstrapNever
		s.start("56")
		s.await("01256", "")
		s.start("34")
		s.await("01234", "56")
		s.stop("3456")
		s.await("012", "")
		s.start("34") // with their old volumes
		s.await("01234", "")
		s.stop("4")
		s.await("012", "3")
	})
}

func TestAllAddressesOfANameMustAgree(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.Seeds, s.SeedName = nil, "group.test:1"
		s.LookupHost = func(context.Context, string) ([]string, error) {
			return nil, errors.New("no such host")
		}
		require.ErrorContains(s, s.try("0"), "no such host")
		s.LookupHost = func(_ context.Context, host string) ([]string, error) {
			return map[string][]string{"group.test": {"m3", "m0", "m1", "m2", "m0"}}[host], nil
		}
		require.ErrorContains(s, s.try("012"), "needs 4 seeds, and has 3")
		s.start("0123")
		s.await("012", "3")
	})
}

func TestEmptySeedsDoNotBootstrapIfForbidden(t *testing.T) {
	inSite(t, func(s *site) {
		s.template.Bootstrap = node.BootstrapNever
		err := s.try("012")
		require.ErrorIs(s, err, context.DeadlineExceeded)
		require.ErrorContains(s, err, "may not found one")
	})
}

func TestLeaderFindsItsOnlySeedAgain(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.Seeds, s.Expect = s.Seeds[:1], 1
		s.start("0123")
		s.await("012", "3")
		s.wipe("0")
		s.await("123", "")
		s.start("0") // which could found a group alone
		s.await("012", "3")
	})
}

func TestAdmitControlsWhoJoins(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.Admit = func(a autopilot.Applicant) error {
			if a.ID == "5" {
				panic("unexpected")
			}
			if a.ID == "4" || a.Removed {
				return errors.New("not wanted")
			}
			return nil
		}
		s.start("0123")
		s.await("012", "3")
		s.stop("3")
		s.await("012", "")
		s.start("3")
		err := s.try("45")
		require.ErrorContains(s, err, "does not admit 4: not wanted")
		require.ErrorContains(s, err, "does not admit 5: Options.Admit panicked")
		require.Equal(s, "012", s.members('0'))
	})
}

func TestExistingGroupCanSwitchToSeeds(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		seeded := s.Options
		s.Options, s.template.Peers = autopilot.Options{}, []raft.Peer{{ID: "0", Addr: "m0:1"}}
		s.start("0")
		life := s.await("0", "").Node().Status().Configuration.Life
		s.stop("0")
		s.Options, s.template.Peers = seeded, nil
		s.start("0") // waits for nobody
		s.start("12")
		require.Equal(s, life, s.await("012", "").Node().Status().Configuration.Life)

		s.stop("2")
		record := filepath.Join(s.dir, "2", "founding")
		require.NoError(s, os.Truncate(record, 20))
		require.ErrorIs(s, s.try("2"), raft.ErrCorrupt)
		require.NoError(s, os.Remove(record))
		s.start("2")
		s.await("012", "")
	})
}

func TestLearnerThatOutlivesARecoveryServesNoReads(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.DeadAfter = 0
		s.start("0123")
		s.await("012", "3")
		s.stop("0")
		learner := s.pilots[3].Node()
		time.Sleep(3 * time.Second)
		for range 10 { // the recovery loses these
			_, err := learner.Apply(s.Context(), []byte("lost"))
			require.NoError(s, err)
		}
		s.stop("12")
		_, err := node.Recover(filepath.Join(s.dir, "0"), []raft.Peer{{ID: "0", Addr: "m0:1"}})
		require.NoError(s, err)
		s.start("0")
		time.Sleep(15 * time.Second)
		require.Equal(s, "0", s.members('0'), "the operator has left it out")
		again := node.AddLearner(raft.Peer{ID: "3", Addr: "m3:1"})
		_, err = s.pilots[0].Node().ChangePeers(s.Context(), again)
		require.NoError(s, err)
		time.Sleep(5 * time.Second)

		for _, age := range []time.Duration{0, 5 * time.Second} {
			ctx, cancel := context.WithTimeout(s.Context(), 3*time.Second)
			_, err = learner.Read(ctx, node.MaxStale(age))
			cancel()
			require.ErrorIs(s, err, context.DeadlineExceeded, age)
		}
		s.wipe("3")
		s.start("3")
		s.await("0", "3")
	})
}

func TestEmptyLogDoesNotCountAsExistingGroup(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		require.NoError(s, os.MkdirAll(filepath.Join(s.dir, "0", "log", "lost+found"), 0o700))
		n, err := node.Start(s.member('1'))
		require.NoError(s, err)
		require.NoError(s, n.Stop(s.Context()))
		s.start("012")
		s.await("012", "")
	})
}

func TestBadOptions(t *testing.T) {
	for want, spoil := range map[string]func(*site){
		"Admit must say":     func(s *site) { s.Admit = nil },
		"odd number":         func(s *site) { s.Voters = 4 },
		"Expect is 5":        func(s *site) { s.Expect = 5 },
		"Expect needs":       func(s *site) { s.Seeds = nil },
		"not both":           func(s *site) { s.SeedName = "group.test:1" },
		`Seeds: "": need`:    func(s *site) { s.Seeds = []string{""} },
		"negative":           func(s *site) { s.DeadAfter = -1 },
		"Peers and Learners": func(s *site) { s.template.Peers = []raft.Peer{{ID: "0", Addr: "m0:1"}} },
	} {
		t.Run(want, func(t *testing.T) {
			inSite(t, func(s *site) {
				spoil(s)
				require.ErrorContains(s, s.try("0"), want)
			})
		})
	}
}

func TestSeedNameInputForms(t *testing.T) {
	for name, want := range map[string]string{
		"kv-members:$PORT": "not expanded", "kv-members:70000": "from 1 to 65535",
		"kv-members:7000 ": `contains " "`, "kv-members:": "need host:port", ":7000": "need host:port",
		"kv-members": "need host:port", "http://kv-members:7000": "need host:port",
		" kv-members:7000": "neither a host name", "$SERVICE:7000": "neither a host name",
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.Seeds, s.SeedName = nil, name
				err := s.try("0")
				require.ErrorContains(s, err, `SeedName: "`+name+`"`)
				require.ErrorContains(s, err, want)
			})
		})
	}
}

func TestMachinesAreReplacedFasterThanTheyCountAsDead(t *testing.T) {
	slow.Test(t)
	inSite(t, func(s *site) {
		s.DeadAfter, s.Seeds = 0, append(s.Seeds, "m3:1")
		s.start("012")
		s.await("012", "")
		for _, turn := range []string{"30", "41", "52"} {
			s.start(turn[:1])
			time.Sleep(5 * time.Second)
			s.stop(turn[1:])
			time.Sleep(16 * time.Second)
		}
		s.write('3')
		c := s.pilots[3].Node().Status().Configuration
		require.Equal(s, []string{"345", "012"}, []string{ids(c.Voters), ids(c.Learners)})
	})
}
