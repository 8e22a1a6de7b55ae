package sim

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// docs/internals/SIMULATION.md explains the flags.
var (
	seedFlag = flag.Int64("seed", -1,
		"the one seed that TestSeed runs; with -v it prints every event")
	seedsFlag = flag.Int("seeds", 0,
		"how many seeds TestSeeds runs; 0: the default of a quick test")
	fromFlag  = flag.Uint64("from", 1, "the first seed of TestSeeds")
	freshFlag = flag.Bool("fresh", false,
		"TestSeeds starts at a seed drawn from the clock, and prints it")
	stopFlag = flag.Bool("stop-at-first", false, "TestSeeds stops at the first failing seed")
	onlyFlag = flag.String("only", "",
		"the only faults that happen in TestSeed: class/source/ordinal,... or none")
	hostsFlag  = flag.Bool("hosts", false, "TestSeed plays only the phase on hosts")
	trialsFlag = flag.Bool("trials", false, "in TestSeed, the leaders try commands")
	shrinkFlag = flag.Duration("shrink", 10*time.Second,
		"time to shrink the faults of all failing seeds together; 0: don't")
)

// defaultSeeds keeps go test quick; .ci/run plays more.
const defaultSeeds = 8

// TestSeed replays one seed.
func TestSeed(t *testing.T) {
	cfg := Config{Seed: uint64(max(*seedFlag, 0)), Trials: *trialsFlag, RememberCommit: *rememberFlag, FollowerCommit: *followerCommitFlag}
	if *hostsFlag {
		cfg.Script, cfg.Finish = (*Cluster).hosts, secondOpinion
	}
	if *onlyFlag != "" {
		cfg.Only = []swarm.Fault{}
	}
	for s := range strings.SplitSeq(*onlyFlag, ",") {
		if s != "" && s != "none" {
			f, err := swarm.ParseFault(s)
			require.NoError(t, err)
			cfg.Only = append(cfg.Only, f)
		}
	}
	if testing.Verbose() && *seedFlag >= 0 {
		cfg.Log = func(line string) { fmt.Println(line) }
	}
	r := Run(cfg)
	if r.Failure != nil {
		r.Failure.Only = cfg.Only
		t.Fatal(r.Failure)
	}
	t.Logf("%d events, %d writes and %d reads, %d elections, converged in %v; hash %016x",
		r.Events, r.Writes, r.Reads, r.Elections, r.Converged, r.Hash)
}

// TestSeeds runs a range of seeds, one goroutine for each core and at most two, and adds up the
// reports.
func TestSeeds(t *testing.T) {
	from, n := *fromFlag, *seedsFlag
	if n == 0 {
		n = defaultSeeds / raceFactor
	}
	if *freshFlag {
		from = uint64(time.Now().UnixNano()) >> 10
	}
	began := time.Now()
	reports := runSeeds(from, n, func(f *record.Failure) { t.Errorf("%v", f) })
	took := time.Since(began)
	sum := totals{hosts: map[string]int{}}
	var failures []*record.Failure
	for i := range reports {
		if f := reports[i].Failure; f != nil && !f.Hosts { // the faults on hosts have no names
			failures = append(failures, f)
		}
		sum.add(&reports[i])
	}
	shrinkAll(t, failures, *shrinkFlag)
	t.Logf("seeds %d..%d: %.1f seeds/s on %d goroutines", from, from+uint64(n)-1,
		float64(sum.runs)/took.Seconds(), workers())
	t.Log(sum.String())
	if from == 1 || n >= enoughSeeds { // a few other seeds may miss something by chance
		sum.requireTraffic(t, n)
	}
	sum.requirePace(t, n)
	if !t.Failed() {
		requireHostTraffic(t, sum.hosts, n)
	}
}

func workers() int { return min(2, runtime.GOMAXPROCS(0)) }

// runSeeds returns the reports in the order of the seeds. It calls failed at once for each failure,
// from any goroutine. With -stop-at-first, seeds after a failing one may be missing.
func runSeeds(from uint64, n int, failed func(*record.Failure)) []record.Report {
	reports := make([]record.Report, n)
	var next, stop atomic.Int64
	stop.Store(math.MaxInt64)
	var wg sync.WaitGroup
	for range workers() {
		wg.Go(func() {
			for {
				i := next.Add(1) - 1
				if i >= int64(n) || i > stop.Load() {
					return
				}
				reports[i] = Run(Config{Seed: from + uint64(i), Finish: secondOpinion})
				if f := reports[i].Failure; f != nil {
					failed(f)
					if *stopFlag {
						stop.Store(min(i, stop.Load()))
					}
				}
			}
		})
	}
	wg.Wait()
	return reports
}

// shrinkAll prints the fewest faults that still lead to each failure, as far as the time allows,
// and returns how many failures it shrunk.
func shrinkAll(t *testing.T, failures []*record.Failure, budget time.Duration) int {
	t.Helper()
	until := time.Now().Add(budget)
	for i, f := range failures {
		left := time.Until(until)
		if left <= 0 {
			t.Logf("%d failing seeds were not shrunk; TestSeeds with -from, -seeds 1 and -shrink does it",
				len(failures)-i)
			return i
		}
		small := Shrink(Config{Seed: f.Seed, Finish: secondOpinion}, f, left)
		t.Logf("seed %d shrunk from %d to %d faults in %d runs: %v\nreplay: %s", f.Seed, small.Before,
			len(small.Left), small.Runs, small.Left, small.Failure.Replay())
	}
	return len(failures)
}

// totals add up the reports of a batch.
type totals struct {
	runs, events, writes, reads, elections, crashes int
	stopped, restarts, fetches, cuts, overflows     int
	readsAtOnce                                     int

	snapshots  record.Snapshots
	membership record.Membership
	sessions   record.Sessions
	batches    record.Batches
	excused    [checkers.Excuses]int // runs
	degraded   record.Degraded
	leases     record.Leases
	witnesses  record.Witnesses
	settled    [checkers.Fates]int
	fired      [swarm.Classes]int
	virtual    time.Duration
	members    [8]int
	converged  []pace
	hosts      map[string]int
}

func (s *totals) add(r *record.Report) {
	if r.Events == 0 {
		return // not run
	}
	s.runs++
	s.members[r.Members]++
	s.events += r.Events
	s.writes += r.Writes
	s.reads += r.Reads
	s.readsAtOnce += r.AtOnce
	s.elections += r.Elections
	s.crashes += r.Crashes
	s.stopped += r.Stopped
	s.restarts += r.Restarts
	s.fetches += r.Fetches
	s.overflows += r.Overflows
	s.cuts += r.Cuts
	s.snapshots.Add(&r.Snapshots)
	s.membership.Add(&r.Membership)
	s.sessions.Add(&r.Sessions)
	s.batches.Add(&r.Batches)
	for e, used := range r.Excused {
		s.excused[e] += int(record.Bit(used))
	}
	s.degraded.Add(&r.Degraded)
	s.leases.Add(&r.Leases)
	s.witnesses.Add(&r.Witnesses)
	for what, n := range r.Hosts {
		s.hosts[what] += n
	}
	s.virtual += r.Virtual
	if r.Converged > 0 {
		s.converged = append(s.converged, pace{r.Seed, float64(r.Converged) / float64(r.Election)})
	}
	for i := range r.Outcomes {
		s.settled[i] += r.Outcomes[i]
	}
	for i := range r.Fired {
		s.fired[i] += r.Fired[i]
	}
}

func (s *totals) String() string {
	var b strings.Builder
	slices.SortFunc(s.converged, func(a, b pace) int { return cmp.Compare(a.took, b.took) })
	fmt.Fprintf(&b, "%d clusters lived %v: %d events, %d writes acknowledged, %d reads served, "+
		"%d calls refused, "+
		"%d of unknown outcome, %d elections, %d truncations, %d fetches, "+
		"%d overflows of links, %d crashes, %d members "+
		"stopped by disk "+
		"errors, %d restarts\nclusters by size: %v\nsnapshots: %+v\nmembership: %+v\nsessions: %+v\n"+
		"degraded: %+v\nleases: %+v\nbatches: %+v\nhosts: %v\nruns that met a known limit:", s.runs,
		s.virtual.Round(time.Second),
		s.events,
		s.writes, s.reads, s.settled[checkers.NotAppended], s.settled[checkers.Unknown], s.elections,
		s.cuts, s.fetches, s.overflows, s.crashes,
		s.stopped, s.restarts, s.members, s.snapshots, s.membership, s.sessions, s.degraded,
		s.leases, s.batches, s.hosts)
	for e := range checkers.Excuses {
		fmt.Fprintf(&b, "\n%6d %s", s.excused[e], e)
	}
	fmt.Fprintf(&b, "\nwitnesses: %+v", s.witnesses)
	fmt.Fprintf(&b, "\nread indexes that the follower's question has confirmed: %d", s.readsAtOnce)
	b.WriteString("\nfaults:")
	for c := range swarm.Classes {
		fmt.Fprintf(&b, " %s %d,", c, s.fired[c])
	}
	text := strings.TrimSuffix(b.String(), ",")
	return text + fmt.Sprintf("\nconverged, in election timeouts: half within %.1f, nine of ten "+
		"within %.1f, all within %.1f (seed %d)", s.within(0.5).took, s.within(0.9).took,
		s.within(1).took, s.within(1).seed)
}

// pace is how many election timeouts a cluster took to converge after it was healed.
type pace struct {
	seed uint64
	took float64
}

// within returns how long the fastest clusters took, up to that share of them.
func (s *totals) within(share float64) pace {
	if len(s.converged) == 0 {
		return pace{}
	}
	return s.converged[int(share*float64(len(s.converged)-1))]
}

// requirePace is the part of I33 that no single cluster can show: one may be unlucky, but not half
// of them. About 6 % of all clusters exceed usualMost, so of a hundred more than ten often do.
func (s *totals) requirePace(t *testing.T, n int) {
	t.Helper()
	if n < enoughSeeds || t.Failed() {
		return
	}
	for _, what := range s.slow() {
		t.Error(what)
	}
}

// slow describes the shares of the clusters that took longer than usual.
func (s *totals) slow() (all []string) {
	for _, x := range [...][2]float64{{0.5, usualHalf}, {0.9, usualMost}} {
		share, most := x[0], x[1]
		if p := s.within(share); p.took > most {
			all = append(all, fmt.Sprintf("INVARIANT: I33 convergence is quick\n  seed %d at healing: it "+
				"took %.1f election timeouts, and %.0f%% of the clusters should take less than %.1f",
				p.seed, p.took, 100*share, most))
		}
	}
	return all
}

func TestSlowClustersAreNoticed(t *testing.T) {
	var s totals
	for i := range 100 {
		s.converged = append(s.converged, pace{uint64(i), float64(i) / 50})
	}
	require.Empty(t, s.slow())
	for i := range s.converged {
		s.converged[i].took *= 6
	}
	require.Len(t, s.slow(), 2)
	require.Contains(t, s.slow()[0], "seed 49 ")
}

// usualHalf and usualMost are how long half of the clusters, and nine of ten, take at most, in
// election timeouts. docs/internals/SIMULATION.md has the measurements.
const usualHalf, usualMost = 1.5, 5.5

// enoughSeeds is the size of a batch in which each class of faults must fire. The rarest class
// fires in one seed of eight, so a smaller batch may miss it by chance.
const enoughSeeds = 500

// requireTraffic is I35: a batch proves nothing if a kind of fault never happened in it, or if
// clients got little done.
func (s *totals) requireTraffic(t *testing.T, n int) {
	t.Helper()
	if n < 20 || t.Failed() {
		return
	}
	if silent := s.silent(); n < enoughSeeds {
		t.Logf("I35: every class of faults must fire from %d seeds on; missing here: %v",
			enoughSeeds, silent)
	} else {
		require.Emptyf(t, silent, "I35 not vacuous: classes of faults that never fired in %d seeds", n)
	}
	require.Greaterf(t, s.writes, 40*n, "I35 not vacuous: writes acknowledged in %d seeds", n)
	require.Greaterf(t, s.reads, 10*n, "I35 not vacuous: reads served in %d seeds", n)
	require.Greater(t, s.readsAtOnce, n/4, "I35 not vacuous: reads that their question confirms")
	require.Greater(t, s.elections, 2*n, "I35 not vacuous: elections")
	require.Greater(t, s.overflows, n/4, "I35 not vacuous: messages dropped by full links")
	require.Greater(t, s.cuts, n/4, "I35 not vacuous: truncations")
	x := &s.snapshots
	for what, count := range map[string]int{
		"taken": x.Saves / 10, "installed": x.Installs * 2, "restored": x.Restores * 2,
		"started from": x.Starts / 2, "interrupted": x.Interrupted * 2, "compactions": x.Compactions / 10,
		"resets of logs": x.Resets * 2, "checks after a crash": x.Audits, "chunks": x.Served,
	} {
		require.Greaterf(t, count, n, "I35 not vacuous: snapshots: %s", what)
	}
	require.Greater(t, x.Restored, n/8, "I35 not vacuous: backups restored")
	require.Greater(t, x.Postponed, n, "I35 not vacuous: snapshots postponed")
	require.Greater(t, x.Marks, n, "I35 not vacuous: snapshots without the state")
	require.Greater(t, x.Continued, n/4, "I35 not vacuous: starts of a database")
	require.LessOrEqual(t, x.Withheld, 1+n/1000, "a known limit is rare")
	require.Greater(t, s.leases.Local, 2*n, "I35 not vacuous: reads that rest on a lease")
	require.Greater(t, s.leases.Stale, 2*n, "I35 not vacuous: reads of a state that may be old")
	require.Greater(t, s.leases.Tenures, n/4, "I35 not vacuous: work that only the leader may do")
	require.Greater(t, s.sessions.Repeated, n, "I35 not vacuous: repeated commands of sessions")
	require.Greater(t, s.sessions.Expired, n/2, "I35 not vacuous: expired sessions")
	require.Greater(t, s.batches.WithSessions, n, "I35 not vacuous: sessions in batches")
	require.Greater(t, s.degraded.Served, 5*n, "I35 not vacuous: writes of degraded clusters")
	require.Greater(t, s.fired[swarm.Forged], 5*n, "I35 not vacuous: messages of hostile machines")
	if n >= 100 {
		require.Positive(t, x.Skips, "I35 not vacuous: skips to the index of a backup")
		require.Positive(t, x.Abandoned, "I35 not vacuous: aborted restores")
		require.Positive(t, x.Measured, "I35 not vacuous: logs measured at the end")
		require.Positive(t, x.Older, "I35 not vacuous: starts from an older snapshot")
		require.Positive(t, x.Lacking, "I35 not vacuous: starts without state")
		require.Positive(t, x.Gone, "I35 not vacuous: installs whose source lost the snapshot")
	}
	require.Greater(t, s.fetches, n/4, "I35 not vacuous: old entries read from disk")
	s.requireChanges(t, n)
	requireWitnesses(t, &s.witnesses)
}

// silent returns the classes of faults that never fired.
func (s *totals) silent() (never []swarm.Class) {
	for c := range swarm.Classes {
		if s.fired[c] == 0 {
			never = append(never, c)
		}
	}
	return never
}

func TestSilentClasses(t *testing.T) {
	var s totals
	for c := range swarm.Classes {
		s.fired[c] = 1
	}
	require.Empty(t, s.silent())
	s.fired[swarm.WriteError] = 0
	require.Equal(t, []swarm.Class{swarm.WriteError}, s.silent())
}

func TestShrinkingHasATotalBudget(t *testing.T) {
	slow.Test(t)
	failures := []*record.Failure{{Seed: 1, Invariant: "none"}, {Seed: 2, Invariant: "none"}}
	require.Equal(t, 2, shrinkAll(t, failures, time.Minute))
	require.Zero(t, shrinkAll(t, failures, 0), "no time, no run")
}

// TestDeterminism runs some seeds twice.
func TestDeterminism(t *testing.T) {
	slow.Test(t)
	for seed := uint64(1000); seed < 1000+uint64(sample(10)); seed++ {
		a, b := Run(Config{Seed: seed}), Run(Config{Seed: seed})
		require.Equal(t, a.Hash, b.Hash, "seed %d is not the same twice", seed)
		require.Equal(t, a.Faults, b.Faults)
		require.Positive(t, a.Events)
	}
}

// TestLongShrink shrinks a failure that takes two faults, and replays the result.
func TestLongShrink(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("replays a seed many times: set JRAFT_LONG=1")
	}
	twoIsolations := func(c *Cluster) {
		n := c.report.Fired[swarm.Isolate]
		c.check(n < 2, "two isolations", "there are %d", n)
	}
	for seed := uint64(1); ; seed++ {
		w := swarm.Draw(seed)
		w.Snapshots, w.SnapshotEvery = false, 0
		w.Members, w.Length, w.On = 3, 3*time.Second, [swarm.Classes]bool{}
		for _, class := range []swarm.Class{swarm.Isolate, swarm.Crash, swarm.Pause, swarm.Stall} {
			w.On[class] = true
		}
		cfg := Config{Seed: seed, Swarm: &w, Finish: twoIsolations}
		r := Run(cfg)
		if r.Failure == nil {
			continue
		}
		small := Shrink(cfg, r.Failure, time.Minute)
		require.Len(t, small.Left, 2)
		require.Equal(t, small.Left, small.Failure.Only)
		cfg.Only = small.Failure.Only
		again := Run(cfg)
		require.Equal(t, "two isolations", again.Failure.Invariant)
		require.Equal(t, small.Left, again.Faults)
		for _, f := range small.Left {
			back, err := swarm.ParseFault(f.String())
			require.NoError(t, err)
			require.Equal(t, f, back)
		}
		return
	}
}
