package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestGroupsServeAfterARestartWithoutTheDirectory(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 5)
		id, learners := r.createOnLearners()
		r.kill(r.ids()...)
		for _, p := range learners {
			r.start(p)
		}
		c := r.up[learners[0]]

		g, err := c.resolve(r.minute(), "acme")
		require.NoError(t, err)
		require.Equal(t, id, g.ID)
		require.Equal(t, 7, r.sum("acme"))
		_, err = c.Groups(r.within(10 * time.Second))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "the directory does not answer")
	})
}

func TestALostDirectoryIsRebuiltByAdoption(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3)
		id, all := r.createWith("acme", 7), r.ids()
		r.stop(all...)
		for _, p := range all {
			require.NoError(t, os.RemoveAll(filepath.Join(r.dirs[p], "directory")))
			r.start(p)
		}
		c := r.up["n1"]
		require.NoError(t, c.pilot.Bootstrap(r.minute()))
		r.awaitRegistered(all...)

		row := adminjson.GroupRow{Group: id, Voters: all, Index: 2}
		require.NoError(t, operated{c}.Adopt(r.minute(), row))
		sum, err := tallySum.Do(r.minute(), c.Group("acme"), struct{}{})
		require.NoError(t, err)
		require.Equal(t, 7, sum)
	})
}

func TestDamagedCopyOfTheDirectoryIsRebuilt(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3)
		id := r.createWith("acme", 7)
		path := filepath.Join(r.up["n3"].directoryPath(), "copy")
		r.stop("n3")
		require.NoError(t, os.WriteFile(path, []byte("damaged"), 0o600))

		_, err := r.start("n3").resolve(r.minute(), "acme")
		require.NoError(t, err)
		require.Len(t, r.holders(id), 3)
		r.stop("n3")
		saved := (&journal{dir: filepath.Dir(path), log: r.up["n1"].log}).load()
		require.NotNil(t, saved)
		require.Equal(t, 1, saved.Len())
	})
}

func TestTheJournalStaysSmall(t *testing.T) {
	j, s := journal{dir: t.TempDir()}, directory.New()
	defer j.close()
	for round := range 20 {
		var steps []byte
		for range 200 {
			cmd := &directory.Command{Pause: new(round%2 == 1)}
			require.NoError(t, s.Apply(s.Index+1, cmd, new(directory.Changes)))
			steps = append(steps, directory.EncodeStep(s.Index, cmd)...)
		}
		j.append(steps, s)
		require.Less(t, j.size, int64(2*journalSlack))
		require.Equal(t, s.Image().Encode(), j.load().Image().Encode())
	}
}

func TestTheDirectoryKeepsAVoterInEachZone(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 6)
		zones := func() (zones []string) {
			for _, p := range r.leader().pilot.Node().Status().Configuration.Voters {
				if c := r.up[p.ID]; c != nil {
					zones = append(zones, c.opts.Zone)
				}
			}
			slices.Sort(zones)
			return zones
		}
		for range 2 {
			r.eventually("each zone has a voter", func() bool {
				return slices.Equal(zones(), []string{"z1", "z2", "z3"})
			})
			require.NoError(t, r.leader().Create(r.minute(), fmt.Sprint("g", len(r.up))))
			r.kill(r.leader().hostOpts.ID)
		}
	})
}

func TestAProcessThatWasTakenForDeadReturns(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 4, func(_ *node.HostOptions, o *Options) { o.DeadAfter = 20 * time.Second })
		r.kill("n4")
		r.eventually("n4 has left the directory's group", func() bool {
			conf := r.leader().pilot.Node().Status().Configuration
			return len(conf.Members()) == 3
		})
		require.NoError(t, r.leader().propose(r.minute(), directory.Command{Forget: "n4"}))

		require.NoError(t, r.start("n4").Create(r.minute(), "acme"))
		r.awaitRegistered("n4")
	})
}

func TestAMajorityMayChangeItsAddresses(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 3)
		r.createWith("acme", 7)
		r.stop("n2", "n3")
		r.adjust = append(r.adjust, func(h *node.HostOptions, _ *Options) {
			h.Transport = r.net.Transport(string(h.ID) + ":2")
		})
		r.start("n2")
		r.start("n3")
		r.awaitRegistered("n2", "n3")
		require.Equal(t, 7, r.sum("acme"))
	})
}

func TestBootstrapNeverRequiresAnExplicitBootstrap(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 0, func(_ *node.HostOptions, o *Options) { o.Bootstrap = node.BootstrapNever })
		c := r.start("n1")
		r.start("n2")
		r.start("n3")
		require.ErrorContains(t, c.Create(r.within(30*time.Second), "acme"), "raftctl bootstrap")

		require.NoError(t, c.pilot.Bootstrap(r.minute()))
		require.NoError(t, c.Create(r.minute(), "acme"))
	})
}

// betweenMachines hides that a transport is in memory.
type betweenMachines struct{ transport.Transport }

func TestProcessesOnSeveralMachinesWaitByDefault(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 0)
		var all []*Cluster
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			link := r.net.Transport(rigAddr(id))
			defer link.Close()
			c, err := Start(t.Context(), node.HostOptions{ID: id, Dir: t.TempDir(), Transport: betweenMachines{link}, Logger: logtest.Logger(t)},
				tallyApp, Options{Seeds: []string{"n1:1", "n2:1", "n3:1"}, Admit: autopilot.AdmitAll})
			require.NoError(t, err)
			defer c.Stop(context.Background())
			all = append(all, c)
		}
		c := all[0]

		require.ErrorContains(t, c.Create(r.within(30*time.Second), "acme"), "n1:1 is not on loopback")
		health, err := c.Health(r.within(time.Second))
		require.Contains(t, fmt.Sprint(health, err), "n1:1 is not on loopback")

		require.NoError(t, c.pilot.Bootstrap(r.minute()))
		require.NoError(t, c.Create(r.minute(), "acme"))
	})
}

func TestStopEndsTheCallsThatWait(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 0)
		c, result := r.start("n1"), make(chan error)
		go func() { result <- c.Create(t.Context(), "acme") }()
		time.Sleep(time.Second)

		r.stop("n1")
		require.ErrorIs(t, <-result, raft.ErrStopped)
		require.ErrorIs(t, c.Delete(t.Context(), "acme"), raft.ErrStopped)
		<-c.Done()
		require.NoError(t, c.Err())
	})
}

func TestStartRefusesWrongOptions(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		tr := transport.NewNetwork(1).Transport("n1:1")
		defer tr.Close()
		host := node.HostOptions{ID: "n1", Dir: t.TempDir(), Transport: tr}
		for want, spoil := range map[string]func(*Options){
			"Seeds or SeedName must":   func(o *Options) { o.Seeds = nil },
			"not both":                 func(o *Options) { o.SeedName = "seeds:1" },
			"Admit must":               func(o *Options) { o.Admit = nil },
			"Replicas is 2":            func(o *Options) { o.Replicas = 2 },
			"Replicas is -1":           func(o *Options) { o.Replicas = -1 },
			"DeadAfter is -1s":         func(o *Options) { o.DeadAfter = -time.Second },
			"set Options.Zone instead": func(o *Options) { o.Labels = map[string]string{"zone": "a"} },
			"Labels":                   func(o *Options) { o.Labels = map[string]string{"a b": "c"} },
		} {
			o := Options{Seeds: []string{"n1:1"}, Admit: autopilot.AdmitAll}
			spoil(&o)
			_, err := Start(t.Context(), host, tallyApp, o)
			require.ErrorContains(t, err, want, "each attempt has released the directory, too")
		}
	})
}

func TestOnlyAProgramWithTheEngineIsCheckedForStateOnDisk(t *testing.T) {
	o := Options{Configure: func(_ string, o *node.Options) { o.State = &kvtest.Disk{} }}
	build := &debug.BuildInfo{Deps: []*debug.Module{{Path: "github.com/jraft-go/jraft"}}}
	state, err := o.stateOf(build, tallyApp.NewMachine, 0)
	require.NoError(t, err)
	require.Nil(t, state)

	build.Deps = append(build.Deps, &debug.Module{Path: "github.com/jraft-go/jraft/contrib/pebblestate"})
	state, err = o.stateOf(build, tallyApp.NewMachine, 0)
	require.NoError(t, err)
	require.NotNil(t, state)

	_, err = o.stateOf(build, typed.New[int](typed.Codec(json.Marshal, json.Unmarshal)).NewMachine, 0)
	require.ErrorContains(t, err, "nothing of it could be on disk")
	_, err = o.stateOf(build, func() fsm.StateMachine { return struct{ fsm.StateMachine }{tallyApp.NewMachine()} }, 0)
	require.ErrorContains(t, err, "remove the wrapper")
}

func TestAProcessBeyondTheLimitIsRefused(t *testing.T) {
	c := &Cluster{opts: Options{Admit: autopilot.AdmitAll}}
	var conf raft.Configuration
	for i := range directory.MaxProcesses {
		conf.Learners = append(conf.Learners, raft.Peer{ID: raft.PeerID(fmt.Sprint("n", i))})
	}
	require.NoError(t, c.admit(autopilot.Applicant{ID: "n7"}, conf), "a member may move")
	require.ErrorContains(t, c.admit(autopilot.Applicant{ID: "x"}, conf),
		fmt.Sprint(directory.MaxProcesses, " processes"))
	conf.Learners = conf.Learners[1:]
	require.NoError(t, c.admit(autopilot.Applicant{ID: "x"}, conf))
}
