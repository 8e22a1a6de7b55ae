package admin_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

func (f *fleet) status(c *admin.Client) (admin.Status, map[raft.PeerID]admin.Member) {
	f.Helper()
	s, err := c.Status(f.within(time.Minute))
	require.NoError(f, err)
	members := map[raft.PeerID]admin.Member{}
	for _, m := range s.Members {
		members[m.ID] = m
	}
	return s, members
}

func requireFailure(t require.TestingT, err, cause error, outcome raft.Outcome) {
	require.ErrorIs(t, err, cause)
	require.Equal(t, outcome, raft.OutcomeOf(err), "%v", err)
}

func TestControllerCanTellRefusalsApart(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		for request, code := range map[string]string{
			"POST /members?remove=n3&if-index=999": "configuration-stale",
			"POST /transfer?to=n9":                 "not-electable",
			"POST /members?promote=n9":             "bad-configuration",
			"POST /transfer?too=n1":                "bad-request",
		} {
			require.Equal(t, code, send(t, g.Node(follower(g)), request, nil, anybody).body["code"], request)
		}
		require.Equal(t, "forbidden", send(t, g.Node("n1"), "POST /snapshot", nil).body["code"])
	})
}

func TestClientErrorsHaveCausesAndOutcomes(t *testing.T) {
	withFleet(t, "https", func(f *fleet, c *admin.Client) {
		began, ctx := time.Now(), f.within(time.Hour)
		requireFailure(f, c.ChangePeers(ctx, node.Remove("n3"), node.IfIndex(999)), raft.ErrConfigurationStale, raft.NotAppended)
		for _, bad := range [][]node.Change{
			nil, {node.Promote("n9")}, {node.Add(peerOf("n4")), node.SetPriority("n4", 1)},
			{node.AddLearner(raft.Peer{ID: "n4", Addr: "n4:1,n5=n5:1"})}, {node.SetAddr("n3", "")},
		} {
			requireFailure(f, c.ChangePeers(ctx, bad...), raft.ErrBadConfiguration, raft.NotAppended)
		}
		require.ErrorContains(f, c.ChangePeers(ctx, node.Change{}), "is empty")
		_, err := c.TransferLeadership(ctx, "n9")
		requireFailure(f, err, raft.ErrNotElectable, raft.NotAppended)
		_, err = c.Snapshot(ctx, "n9")
		require.ErrorContains(f, err, "n9 is not among the members")

		wrong := f.client("n2")
		wrong.Password = "guess"
		requireFailure(f, wrong.ChangePeers(ctx, node.Remove("n3")), admin.ErrPassword, raft.NotAppended)
		requireFailure(f, wrong.WaitHealthy(ctx, 1), admin.ErrPassword, raft.NotAppended)
		require.ErrorContains(f, f.client("n2/wrong").WaitHealthy(ctx, 1), "404")
		require.ErrorContains(f, f.client().WaitHealthy(ctx, 1), "no address")
		require.Less(f, time.Since(began), time.Second, "a failure that will last is not retried")

		requireFailure(f, c.ChangePeers(ctx, node.Add(peerOf("n4"))), raft.ErrCatchUp, raft.NotAppended)
		f.stop("n1", "n3")
		time.Sleep(time.Minute)
		err = c.ChangePeers(f.within(time.Minute), node.Remove("n3"))
		requireFailure(f, err, raft.ErrNoLeader, raft.NotAppended)
		require.True(f, raft.IsTimeout(err))
		f.stop("n2")
		requireFailure(f, c.ChangePeers(f.within(time.Minute), node.Remove("n3")), context.DeadlineExceeded, raft.NotAppended)
	})
}

func TestClientSendsEveryKindOfChange(t *testing.T) {
	withFleet(t, "https", func(f *fleet, c *admin.Client) {
		f.start("n4", "w1")
		n1, n2, n3, n4, w1 := peerOf("n1"), peerOf("n2"), peerOf("n3"), peerOf("n4"), peerOf("w1")
		n4.Priority, w1.Priority = raft.NeverLeader, raft.Witness
		preferred, moved := raft.Peer{ID: "n1", Addr: n1.Addr, Priority: 7}, raft.Peer{ID: "n3", Addr: "[fd00::3]:7000"}
		for _, step := range []struct {
			changes          []node.Change
			voters, learners []raft.Peer
		}{
			{[]node.Change{node.AddLearner(n4)}, []raft.Peer{n1, n2, n3}, []raft.Peer{n4}},
			{[]node.Change{node.Promote("n4"), node.Demote("n3"), node.SetPriority("n1", 7)}, []raft.Peer{preferred, n2, n4}, []raft.Peer{n3}},
			{[]node.Change{node.SetAddr("n3", moved.Addr)}, []raft.Peer{preferred, n2, n4}, []raft.Peer{moved}},
			{[]node.Change{node.Add(w1), node.Remove("n3", "n4")}, []raft.Peer{preferred, n2, w1}, nil},
			{[]node.Change{node.Replace([]raft.Peer{preferred, n2, w1}, []raft.Peer{n4})}, []raft.Peer{preferred, n2, w1}, []raft.Peer{n4}},
		} {
			before, _ := f.status(c)
			require.NoError(f, c.ChangePeers(f.within(time.Minute), append(step.changes, node.IfIndex(before.ConfigurationIndex))...))
			got := f.node("n1").Status().Configuration
			require.ElementsMatch(f, step.voters, got.Voters)
			require.ElementsMatch(f, step.learners, got.Learners)
			_, members := f.status(c)
			for _, p := range got.Members() {
				require.Equal(f, p, members[p.ID].Peer)
				require.Equal(f, got.IsLearner(p.ID), members[p.ID].Learner)
			}
		}
	})
}

func TestClientOutlivesAllOfItsAddresses(t *testing.T) {
	slow.Test(t)
	for _, n2KeepsRunning := range []bool{false, true} {
		withFleet(t, "https", func(f *fleet, c *admin.Client) {
			// In the end, the removed n2 knows none of the members.
			for i, old := range []raft.PeerID{"n2", "n1", "n3", "n4"} {
				id := raft.PeerID(fmt.Sprint("n", i+4))
				f.start(id)
				require.NoError(f, c.ChangePeers(f.within(time.Minute), node.Add(peerOf(id)), node.Remove(old)))
				if old != "n2" || !n2KeepsRunning {
					f.stop(old)
				}
				require.NoError(f, c.WaitHealthy(f.within(time.Minute), 1))
			}
			s, members := f.status(c)
			require.ElementsMatch(f, []raft.PeerID{"n5", "n6", "n7"}, slices.Collect(maps.Keys(members)))
			require.Empty(f, s.Problems)
		})
	}
}

func TestClientLeavesAnotherGroupAtItsAddressAlone(t *testing.T) {
	withFleet(t, "https", func(f *fleet, c *admin.Client) {
		require.NoError(f, c.ChangePeers(f.within(time.Minute), node.Remove("n2")))
		other := rafttest.New(f.T, 1, newText, rafttest.WithOptions(func(o *node.Options) { o.Group = f.node("n1").Status().Group }))
		other.Apply([]byte("a"))
		f.setMeddler(func(w http.ResponseWriter, r *http.Request, member http.Handler) {
			if r.Host == "n2" {
				assert.Equal(f, http.MethodGet, r.Method)
				member = admin.Handler(other.Node("n1"), byPassword)
			}
			member.ServeHTTP(w, r)
		})
		require.NoError(f, c.WaitHealthy(f.within(time.Minute), 0))

		f.stop("n1", "n3")
		err := c.ChangePeers(f.within(5*time.Second), node.AddLearner(peerOf("n4")))
		require.ErrorContains(f, err, "https://n2: it belongs to another group")
		require.ErrorContains(f, err, "https://n3/status")
	})
}

func TestClientStatusBelongsToTheCaller(t *testing.T) {
	withFleet(t, "https", func(f *fleet, c *admin.Client) {
		s, _ := f.status(c)
		for _, m := range s.Members {
			clear(m.Labels)
		}
		clear(s.Members)
		f.stop("n2")

		_, members := f.status(c)
		require.Equal(f, "https://n3", members["n3"].Labels[admin.URLLabel])
	})
}

func TestClientSendsNoPasswordToAdvertisedPlainHTTP(t *testing.T) {
	withFleet(t, "http", func(f *fleet, withPassword *admin.Client) {
		f.setMeddler(func(w http.ResponseWriter, r *http.Request, member http.Handler) {
			assert.Equal(f, "n2", r.Host)
			r.Header.Set("Authorization", "Bearer secret")
			member.ServeHTTP(w, r)
		})
		for _, c := range []*admin.Client{
			withPassword,
			{Addrs: []string{"http://ops:secret@n2"}, Transport: f.web},
			{Addrs: []string{"http://n2"}, Transport: struct{ http.RoundTripper }{f.web}},
		} {
			require.NoError(f, c.ChangePeers(f.within(time.Minute), node.SetPriority("n1", 1)))

			s, members := f.status(c)
			require.EqualValues(f, "n1", s.Leader)
			require.Nil(f, s.Spare, "only the leader knows")
			require.Equal(f, admin.Member{Peer: peerOf("n3"), Labels: members["n3"].Labels, State: "unknown"}, members["n3"])
			require.ErrorContains(f, c.WaitHealthy(f.within(time.Second), 1), "the leader was not asked")
		}
	})
}

func TestClientStatusAndHealthFollowAMemberThatStops(t *testing.T) {
	slow.Test(t)
	withFleet(t, "https", func(f *fleet, c *admin.Client) {
		require.NoError(f, c.WaitHealthy(f.within(time.Minute), 1))
		require.ErrorContains(f, c.WaitHealthy(f.within(time.Minute), 2), "has 1 voter to spare")
		s, members := f.status(c)
		require.Equal(f, new(1), s.Spare)
		require.Equal(f, "up", members["n3"].State)
		require.Equal(f, new(uint64(0)), members["n3"].Lag)
		require.Equal(f, new(f.node("n3").Status().Applied), members["n3"].Applied)

		f.stop("n3")
		err := c.WaitHealthy(f.within(time.Minute), 0)
		requireFailure(f, err, context.DeadlineExceeded, raft.NotAppended)
		require.ErrorContains(f, err, "\nn3: ")
		f.write("n1", "b")
		s, members = f.status(c)
		require.Equal(f, new(0), s.Spare)
		require.EqualValues(f, "n3", s.Problems[0].Member)
		require.Equal(f, "silent", members["n3"].State)
		require.Equal(f, new(uint64(1)), members["n3"].Lag)
		require.Greater(f, *members["n3"].LastHeard, 50*time.Second)

		_, err = c.TransferLeadership(f.within(time.Minute), "n2")
		require.NoError(f, err)
		_, members = f.status(c)
		require.Nil(f, members["n3"].Lag, "the new leader has never heard n3")
		require.Nil(f, members["n3"].Applied)

		f.start("n3")
		require.NoError(f, c.WaitHealthy(f.within(time.Minute), 1))
		require.Equal(f, f.node("n2").Status().Applied, f.node("n3").Status().Applied)
		last, err := c.Snapshot(f.within(time.Minute), "n3")
		require.NoError(f, err)
		time.Sleep(time.Second)
		require.Equal(f, f.node("n3").Status().Snapshot.Last.Index, last)
		require.Zero(f, f.node("n2").Status().Snapshot.Last.Index)
	})
}

func TestClientRepeatsOnlyWhatIsSafeAfterALostAnswer(t *testing.T) {
	withFleet(t, "https", func(f *fleet, c *admin.Client) {
		var posts atomic.Int32
		f.setMeddler(func(w http.ResponseWriter, r *http.Request, member http.Handler) {
			if r.Method == http.MethodPost && posts.Add(1) == 1 {
				loseAnswer(r, member)
			}
			member.ServeHTTP(w, r)
		})
		ctx := f.within(time.Hour)
		s, _ := f.status(c)
		require.NoError(f, c.ChangePeers(ctx, node.AddLearner(peerOf("n4")), node.IfIndex(s.ConfigurationIndex)))
		require.EqualValues(f, 2, posts.Swap(0))

		requireFailure(f, c.ChangePeers(ctx, node.Promote("n9")), raft.ErrBadConfiguration, raft.Unknown)
		require.EqualValues(f, 2, posts.Swap(0))

		leader, err := c.TransferLeadership(ctx, "n3")
		require.NoError(f, err)
		require.EqualValues(f, "n3", leader)
		require.EqualValues(f, 2, posts.Swap(0))

		_, err = c.TransferLeadership(ctx, "")
		require.Equal(f, raft.Unknown, raft.OutcomeOf(err))
		require.EqualValues(f, 1, posts.Swap(0))

		var backup bytes.Buffer
		require.NoError(f, c.Backup(ctx, &backup))
		posts.Store(0)
		require.Equal(f, raft.Unknown, raft.OutcomeOf(c.Restore(ctx, &backup)))
		require.EqualValues(f, 1, posts.Load())
	})
}

func TestClientLeavesAMemberThatFreezesDuringARequest(t *testing.T) {
	withFleet(t, "https", func(f *fleet, c *admin.Client) {
		var isFrozen atomic.Bool
		f.setMeddler(func(w http.ResponseWriter, r *http.Request, member http.Handler) {
			if r.Host == "n1" && (r.Method == http.MethodPost || isFrozen.Load()) {
				isFrozen.Store(true)
				<-f.Context().Done()
				return
			}
			member.ServeHTTP(w, r)
		})
		require.NoError(f, c.ChangePeers(f.within(30*time.Second), node.AddLearner(peerOf("n4"))))
		require.True(f, isFrozen.Load())
	})
}

// freeze lets a member's admin API accept requests, and never answer them.
func (f *fleet) freeze(host string) {
	f.setMeddler(func(w http.ResponseWriter, r *http.Request, member http.Handler) {
		if r.Host == host {
			<-f.Context().Done()
			return
		}
		member.ServeHTTP(w, r)
	})
}

func TestClientMeetsAShortDeadlineBesideAFrozenFollower(t *testing.T) {
	// The client was given n2, and has learned of n3.
	for _, frozen := range []string{"n2", "n3"} {
		withFleet(t, "https", func(f *fleet, c *admin.Client) {
			f.status(c)
			f.freeze(frozen)
			_, err := c.TransferLeadership(f.within(2*time.Second), "n1")
			require.NoError(f, err)
			require.NoError(f, c.Backup(f.within(2*time.Second), io.Discard))
			s, err := c.Status(f.within(2 * time.Second))
			require.NoError(f, err)
			require.Contains(f, fmt.Sprint(s.Warnings), "https://"+frozen)
		})
	}
}

func TestClientStatusDoubtsALeaderThatDoesNotAnswer(t *testing.T) {
	withFleet(t, "https", func(f *fleet, c *admin.Client) {
		s, _ := f.status(c)
		require.Empty(f, slices.Concat(s.Problems, s.Warnings))
		f.freeze("n1")
		s, members := f.status(c)
		require.Equal(f, "unknown", members["n1"].State)
		require.Contains(f, fmt.Sprint(s.Problems), "n1: has not answered")
	})
}

func TestClientStatusWarnsOfAMalformedLabel(t *testing.T) {
	withFleet(t, "htps", func(f *fleet, c *admin.Client) {
		c.Addrs = []string{"https://n1"}
		s, _ := f.status(c)
		require.Contains(f, fmt.Sprint(s.Warnings), "n2 was not asked, because its label admin-url is not a URL")
	})
}

func TestClientWaitsForASlowChangeOfAMemberThatAnswers(t *testing.T) {
	slow.Test(t)
	withFleet(t, "https", func(f *fleet, c *admin.Client) {
		var posts atomic.Int32
		f.setMeddler(func(w http.ResponseWriter, r *http.Request, member http.Handler) {
			if r.Method == http.MethodPost {
				posts.Add(1)
				time.Sleep(2 * time.Minute)
			}
			member.ServeHTTP(w, r)
		})
		require.NoError(f, c.ChangePeers(f.Context(), node.AddLearner(peerOf("n4"))))
		require.EqualValues(f, 1, posts.Load())
	})
}

// A change that has succeeded must be in the configuration, and one whose outcome is NotAppended must never get there.
func TestClientOutcomesAreTrueUnderFaults(t *testing.T) {
	slow.Test(t)
	outcomes := map[raft.Outcome]int{}
	for seed := range uint64(8) {
		withFleet(t, "https", func(f *fleet, c *admin.Client) {
			var mu sync.Mutex
			random := rand.New(rand.NewPCG(seed, 0))
			draw := func(n int) int {
				mu.Lock()
				defer mu.Unlock()
				return random.IntN(n)
			}
			f.setMeddler(func(w http.ResponseWriter, r *http.Request, member http.Handler) {
				time.Sleep(time.Duration(draw(200)) * time.Millisecond)
				switch draw(6) {
				case 0:
					loseAnswer(r, member)
				case 1:
					panic(http.ErrAbortHandler)
				}
				member.ServeHTTP(w, r)
			})
			told := map[raft.PeerID]error{}
			for i := range 12 {
				id, down := raft.PeerID(fmt.Sprint("x", i)), []raft.PeerID{"n1", "n2", "n3"}[draw(3):]
				var call sync.WaitGroup
				ctx := f.within(time.Duration(draw(5000)) * time.Millisecond)
				call.Go(func() { told[id] = c.ChangePeers(ctx, node.AddLearner(peerOf(id))) })
				time.Sleep(time.Duration(draw(1000)) * time.Millisecond)
				f.stop(down...)
				time.Sleep(time.Duration(draw(2000)) * time.Millisecond)
				f.start(down...)
				call.Wait()
				f.write("n1", "b")
			}
			time.Sleep(time.Minute)
			configuration := f.node("n1").Status().Configuration
			for id, err := range told {
				outcome := raft.OutcomeOf(err)
				outcomes[outcome]++
				if outcome != raft.Unknown {
					require.Equal(f, outcome == raft.Committed, configuration.IsLearner(id), "seed %d, %s: %v", seed, id, err)
				}
			}
		})
	}
	require.Len(t, outcomes, 3)
}

func TestClientBacksUpAndRestores(t *testing.T) {
	slow.Test(t)
	withFleet(t, "https", func(f *fleet, c *admin.Client) {
		ctx := f.within(time.Hour)
		state := "a" + strings.Repeat("b", 100_000)
		f.write("n1", state[1:])
		f.setMeddler(func(w http.ResponseWriter, r *http.Request, member http.Handler) {
			if r.Host != "n1" || r.URL.Path != "/backup" {
				member.ServeHTTP(w, r)
				return
			}
			damaged := httptest.NewRecorder()
			member.ServeHTTP(damaged, r)
			damaged.Body.Bytes()[50_000]++
			_, _ = damaged.Body.WriteTo(w)
		})
		requireFailure(f, c.Backup(ctx, io.Discard), raft.ErrCorrupt, raft.NotAppended)

		file, err := os.Create(filepath.Join(f.dir, "backup"))
		require.NoError(f, err)
		defer file.Close()
		require.NoError(f, c.Backup(ctx, file), "another member replaces n1")
		backup, err := os.ReadFile(file.Name())
		require.NoError(f, err)
		require.Error(f, c.Backup(ctx, file))
		both, err := os.ReadFile(file.Name())
		require.NoError(f, err)
		require.True(f, bytes.HasPrefix(both, backup), "a file that was not empty is never emptied")

		f.write("n1", "c")
		for _, damaged := range [][]byte{[]byte("no backup"), backup[:len(backup)-1]} {
			requireFailure(f, c.Restore(ctx, bytes.NewReader(damaged)), raft.ErrCorrupt, raft.NotAppended)
		}
		require.Equal(f, state+"c", f.read("n3"))

		// The members refuse the upload until there is a leader again.
		f.stop("n1", "n3")
		time.Sleep(time.Minute)
		restored := make(chan error)
		go func() { restored <- c.Restore(ctx, node.Act(bytes.NewReader(backup))) }()
		time.Sleep(time.Minute)
		f.start("n3")
		require.NoError(f, <-restored)
		require.Equal(f, state, f.read("n3"))
	})
}

func TestClientOperatesAGroupOfHosts(t *testing.T) {
	slow.Test(t)
	withHosts(t, func(t *testing.T, h hosts) {
		web := servePipes(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			admin.HostHandler(h.Hosts[raft.PeerID(r.Host)], anybody).ServeHTTP(w, r)
		}), func(string) bool { return true })
		clientOf := func(g raft.GroupID) *admin.Client {
			return &admin.Client{Addrs: []string{"http://n3", "http://n2", "http://n1"}, Group: g, Transport: web}
		}
		ctx, c := t.Context(), clientOf("ab")

		require.NoError(t, clientOf("").WaitHealthy(ctx, 1))
		var backup bytes.Buffer
		require.NoError(t, c.Backup(ctx, &backup))
		require.ErrorIs(t, clientOf("a").Restore(ctx, bytes.NewReader(backup.Bytes())), raft.ErrWrongCluster)
		require.NoError(t, c.Restore(ctx, &backup))
		_, err := c.TransferLeadership(ctx, "n2")
		require.NoError(t, err)
		require.NoError(t, c.ChangePeers(ctx, node.Demote("n3")))
		s, err := c.Status(ctx)
		require.NoError(t, err)
		require.EqualValues(t, "ab", s.Group)
		require.EqualValues(t, "n2", s.Leader)

		require.NoError(t, clientOf("a").WaitHealthy(ctx, 1))
		soon, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		require.ErrorContains(t, clientOf("").WaitHealthy(soon, 1), "Group ab has no voter to spare")
		require.ErrorContains(t, clientOf("").ChangePeers(ctx, node.Demote("n3")), "set Client.Group")
		requireFailure(t, clientOf("b").ChangePeers(ctx, node.Demote("n3")), bridge.ErrNoGroup, raft.NotAppended)
	})
}
