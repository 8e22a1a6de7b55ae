package sim

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/speed"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// This file writes a line for each simulated run, with the hash of its events. .ci/traces compares the lines of two
// commits. It copies this file into the older commit, so use only what that commit has.

var tracesFlag = flag.String("traces", "", "the file that gets a line for each run of TestTraces and of the scenarios")

func TestMain(m *testing.M) {
	flag.Parse()
	if *tracesFlag == "" {
		os.Exit(m.Run())
	}
	afterRun = traceScenario
	code := m.Run()
	slices.Sort(traces.lines)
	if err := os.WriteFile(*tracesFlag, []byte(strings.Join(traces.lines, "")), 0o600); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

var traces struct {
	sync.Mutex
	lines []string
}

func addTrace(name string, r *record.Report) {
	line := fmt.Sprintf("%s/%d %016x %d events", name, r.Seed, r.Hash, r.Events)
	if r.Failure != nil {
		line += " violates " + r.Failure.Invariant
	}
	traces.Lock()
	defer traces.Unlock()
	traces.lines = append(traces.lines, line+"\n")
}

// The pairs of operations run in subtests, whose stacks don't name their scenario.
var scenarioName = regexp.MustCompile(`TestScenario\w+|playPair`)

// traceScenario adds a run that a scenario has made. The stack has the scenario's name.
func traceScenario(r *record.Report) {
	if name := scenarioName.Find(debug.Stack()); name != nil {
		addTrace(string(name), r)
	}
}

// TestTraces plays ordinary seeds, and a fifteenth as many with each of the tracedSettings.
func TestTraces(t *testing.T) {
	if *tracesFlag == "" {
		t.Skip("it is a part of .ci/traces")
	}
	require.Positive(t, *seedsFlag, "say with -seeds how many")
	for _, r := range runSeeds(*fromFlag, *seedsFlag, func(*record.Failure) {}) {
		addTrace("seed", &r)
	}
	for name, set := range tracedSettings {
		for i := range uint64(max(*seedsFlag/15, 1)) {
			cfg := Config{Seed: *fromFlag + i, OneGroup: i%4 != 0}
			set(&cfg)
			r := Run(cfg)
			addTrace(name, &r)
		}
	}
}

// tracedSettings has the settings that no ordinary seed draws.
var tracedSettings = map[string]func(*Config){
	"Trials":         func(c *Config) { c.Trials = true },
	"FollowerCommit": func(c *Config) { c.FollowerCommit, c.Trials = true, c.Seed%3 == 0 },
	"Pipelines":      func(c *Config) { c.Pipelines = true },
	"RememberCommit": func(c *Config) { c.RememberCommit = true },
	"SlowAfter":      func(c *Config) { c.SlowAfter = 5 },
	"Protocol":       func(c *Config) { c.Protocol = func(w Wire) Translator { return verbatim{w} } },
	"Skips":          skipOften,
	"SnapshotFirst":  func(c *Config) { keepingEntryOne(ownSwarm(c)) },
	"ForwardOnly": func(c *Config) {
		skipOften(c)
		ownSwarm(c).Limits.ForwardOnly = true
	},
	"CommandCost": func(c *Config) {
		c.Trials = true
		w := ownSwarm(c)
		w.Limits.HangTimeout = 6 * w.Election
		w.Limits.CommandCost = func(cmd message.Command) time.Duration { return time.Duration(len(cmd.Data)) * time.Microsecond }
	},
	"KeepLeader": func(c *Config) {
		c.SlowAfter = 2
		ownSwarm(c).Limits.Speed = core.SpeedOptions{
			KeepLeader: true, NoWarning: true, Processor: func() speed.ProcessorUse { return speed.ProcessorUse{Cores: 1} },
		}
	},
	"Limits": func(c *Config) {
		o := &ownSwarm(c).Limits
		o.MaxEntryBytes, o.BoundsBacklog = 1<<20, true
		o.KeepsForLagging, o.DurableGroups = true, func() int64 { return 2 }
		o.CheckPeer = func(raft.Peer) error { return nil }
		o.CheckProgram = func(*raft.Configuration) error { return nil }
	},
}

// skipOften sets Config.Skips, and moves on to a seed that restores backups.
func skipOften(c *Config) {
	c.Skips = true
	for !swarm.Draw(c.Seed).On[swarm.Restore] {
		c.Seed += 1000
	}
}

// ownSwarm returns the parameters that c's seed draws, for the caller to change.
func ownSwarm(c *Config) *swarm.Swarm {
	w := swarm.Draw(c.Seed)
	c.Swarm, c.OneGroup = &w, true
	return c.Swarm
}

// verbatim is a Translator that sends each message as it is. The core still behaves as it does beside another library.
type verbatim struct{ Wire }

func (v verbatim) Send(addr string, m *raft.Message) {
	v.Post(addr, laneOf(m) == bulk, transport.Encode(nil, m))
}

func (v verbatim) Receive(packet []byte) {
	if m, err := transport.Decode(packet); err == nil {
		v.Deliver(m)
	}
}

// A new setting of the simulator or of the core must be added to tracedSettings, unless seeds or scenarios play it.
func TestEverySettingIsTraced(t *testing.T) {
	played := map[string]bool{}
	for _, names := range []string{
		// These settings describe a run or its machines, and are no options of the core.
		"Only Log Script Budget User Finish ExistingData TrueClocks",
		// A member gets these options from its disk, or from the phases with hosts and with an operator's mistakes.
		"Kept Damaged Checkpoint Links Peers AddrIsExact LastServed Origin Version VerifyInterval Schema",
		// These options are drawn rarely, or while a member runs.
		"Witness NeverFounds CatchUpBytes CatchUpScales",
		// The scenarios of a Host's memory play these settings.
		"HostMemory MinFetchBytes",
		// No simulated schema is large enough to be shortened.
		"ShortSchema",
		// Only the directory of a cluster has this option, and the histories play it.
		"LeastVersion",
	} {
		for name := range strings.FieldsSeq(names) {
			played[name] = true
		}
	}
	note := func(v reflect.Value) {
		for _, field := range reflect.VisibleFields(v.Type()) {
			played[field.Name] = played[field.Name] || !v.FieldByIndex(field.Index).IsZero()
		}
	}
	for i, name := range slices.Sorted(maps.Keys(tracedSettings)) {
		for seed := range uint64(3) {
			cfg := Config{Seed: uint64(3*i) + seed}
			tracedSettings[name](&cfg)
			note(reflect.ValueOf(cfg))
			c := newCluster(cfg, &timeline{})
			c.build()
			o := c.members[0].options()
			note(reflect.ValueOf(o))
			note(reflect.ValueOf(o.Speed))
		}
	}
	maps.DeleteFunc(played, func(_ string, yes bool) bool { return yes })
	require.Empty(t, played, "settings that .ci/traces does not play")
}

// The following scenarios reach branches of a Replicator that seeds rarely do. They are in this file so that .ci/traces
// plays them in older commits too.

// A follower needs an entry that fits no message. The leader's log still has that entry, and a snapshot covers it.
func TestScenarioSnapshotReplacesALargeEntry(t *testing.T) {
	w := calm(3)
	w.Limits.TrailingEntries = 10_000
	playIn(t, w, func(c *Cluster) {
		l := c.elect()
		c.elapse(w.Election)
		f := c.but(l)[0]
		f.crash(true, 4*w.Election)
		large := c.writeTo(l, commands{n: 1, bytes: 1000})
		c.elapse(w.Election)
		for _, m := range c.but(f) {
			m.snapshots.MakeRoom()
		}
		c.elapse(w.Election)
		c.swarm.Limits.MaxEntryBytes = 900
		for _, m := range c.but(f) {
			m.crash(true, 0)
		}
		c.await("the follower installs a snapshot", func() bool {
			return f.Status.Snapshot.Last.Index >= large.At.Index
		}, c.now+20*w.Election)
		c.check(c.leader().Status.First <= large.At.Index, "I35 not vacuous", "the leader has compacted the entry")
	})
}

// An empty member waits for the state of a database, which the leader fails to save. The member gets the log instead.
func TestScenarioEmptyMemberGetsTheLogIfSavesFail(t *testing.T) {
	w := keepingEntryOne(calm(3))
	w.Databases = 0b111
	playIn(t, w, func(c *Cluster) {
		l := c.elect()
		c.writeTo(l, commands{n: 2, bytes: w.ValueBytes})
		c.elapse(w.Election)
		l.snapshots.MakeRoom()
		c.elapse(w.Election)
		for n := range 100 {
			l.disk.FS.Fail(vfs.OpRename, n+1, vfs.ErrNoSpace)
		}
		m := c.but(l)[0]
		m.loseDisk(raft.Configuration{}, &episode{})
		c.elapse(20 * w.Election)
		c.check(m.Status.First == 1 && m.Status.Applied == l.Status.Applied, "I33 convergence",
			"the empty member has not got the log%s", c.summary())
		l.disk.FS.ClearFaults()
	})
}

// A follower loses the message with the marker of a skip, and so rejects the gap. The leader returns to the marker.
func TestScenarioFollowerRejectsAGapWithoutItsMarker(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		leader, r := c.farBackup()
		f := c.but(leader)[0]
		c.filter = func(_, to int, _ []byte) int {
			skipTo := leader.Status.Configuration.SkipTo.Index
			awaitsGap := skipTo != 0 && leader.Status.Last.Index < skipTo
			return int(record.Bit(to != f.Index || !awaitsGap))
		}
		c.holdSkip(leader, r)
		c.check(f.Status.Configuration.SkipTo.Index == 0, "I35 not vacuous", "the follower has the marker")
		leader.snapshots.Release()
		c.awaitRestored(r)
		c.await("the follower catches up", func() bool { return f.Status.Applied == leader.Status.Applied },
			c.now+10*c.swarm.Election)
	})
}
