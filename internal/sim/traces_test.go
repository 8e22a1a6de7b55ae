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
		"Kept Damaged Checkpoint Links Peers AddrIsExact Origin Version VerifyInterval Schema",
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
		for field, value := range v.Fields() {
			played[field.Name] = played[field.Name] || !value.IsZero()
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
