package sim

import (
	"fmt"
	"runtime/debug"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// Config holds the seed and the options of one simulation run.
type Config struct {
	Seed uint64
	// Only, if not nil, lists the only faults that may happen.
	Only []swarm.Fault
	// Log, if not nil, receives one line for each event.
	Log func(string)
	// Script, if not nil, runs instead of the usual phases.
	Script func(*Cluster)
	// Budget is the number of events at which a run fails as endless. 0 means eventBudget.
	Budget int
	// Swarm, if not nil, replaces the random simulation parameters derived from Seed.
	Swarm *swarm.Swarm
	// User, if not nil, adds a user's state machine and commands to the run.
	User *User
	// Finish, if not nil, is called at the end of the run.
	Finish func(*Cluster)

	// OneGroup simulates only the main Raft group. It skips the later phases, which create new groups to test operator
	// mistakes and shared hosts.
	OneGroup bool
	// Skips makes restores frequent, and every backup so far ahead that the log skips to its index.
	Skips bool
	// ForwardOnly is a bit set of the members whose log stores can't rewind, and so can't hold a gap.
	ForwardOnly uint64
	// ExistingData, if not 0, is the hash of a state with which the only initial voter founds the group.
	ExistingData uint64
	// SlowAfter, if not 0, makes the members survey each other. It is the number of election timeouts after which one counts as slow.
	SlowAfter int
	// TrueClocks makes all clocks run at the true rate. Otherwise each is up to 10% fast or slow.
	TrueClocks bool
	// FollowerCommit gives the members that option, except at one start in eight.
	FollowerCommit bool
	// Trials makes the leaders try each command before they append it. It can't be combined with User or Protocol.
	Trials bool
	// Pipelines makes every other client of a session send its commands as a pipeline.
	Pipelines bool
	// RememberCommit makes the members store their commit indexes, and start with them.
	RememberCommit bool
	// HostMemory, if not 0, is each host's budget for committed entries, and that for unwritten ones, in bytes.
	HostMemory int

	// Protocol, if not nil, makes the members communicate in the wire protocol of another Raft library.
	Protocol Protocol
}

// Cluster is one simulated cluster. Only one goroutine may use it. Clusters share nothing.
type Cluster struct {
	Config
	*timeline
	// site holds the hosts that this group shares with others. It is nil if each member has its own machine.
	site    *site
	swarm   swarm.Swarm
	members []*member
	links   []*link // indexed by from*len(members)+to
	clients []*client
	// ops holds the clients' operations. Operation number n is at index n-1.
	ops      []*op
	restores []*restore
	history  *checkers.History
	first    raft.Configuration
	report   record.Report
	firing   bool // faults may be injected
	serving  bool // clients are running
	ordinals map[uint32]uint32
	// only holds the faults in Config.Only. It is nil if all faults may happen.
	only map[swarm.Fault]bool
	// forgetful is the member that runs on an older copy of its data directory, or nil.
	forgetful *forgetful
	// away is the member that is cut off until the faults end, or nil.
	away *member
	// unhealthy lists the members that stay faulty while the simulator tests that a healthy majority is enough to serve
	// clients.
	unhealthy []*member
	// disputed maps each currently false statement in the leader's health report to the time when it was first found
	// false.
	disputed   map[claim]time.Duration
	entryTimes ceiling
	// filter returns how many copies of a message are delivered. Scripts may set it.
	filter func(from, to int, data []byte) int

	// out is the buffer for the Raft core's output. All members deliberately share it, to expose code that keeps using
	// the buffer after its event loop iteration has ended.
	out core.Output
}

// eventBudget is the default number of events after which a run fails as endless. It is far more than any correct run
// needs.
const eventBudget = 4_000_000

func newCluster(cfg Config, t *timeline) *Cluster {
	return &Cluster{
		Config: cfg, timeline: t, ordinals: map[uint32]uint32{}, disputed: map[claim]time.Duration{},
	}
}

// afterRun, if not nil, receives the report of each run. Only the tests behind .ci/traces set it.
var afterRun func(*record.Report)

// Run runs one seed to its end, or to the first violation.
func Run(cfg Config) (r record.Report) {
	c := newCluster(cfg, &timeline{})
	if cfg.Only != nil {
		c.only = map[swarm.Fault]bool{}
	}
	for _, f := range cfg.Only {
		c.only[f] = true
	}
	c.trace.Log = cfg.Log
	c.report.Seed = cfg.Seed
	defer func() {
		switch p := recover(); p {
		case nil:
		case errStateWithheld:
			c.report.Snapshots.Withheld++
		default:
			c.report.Failure = c.failure(p)
		}
		c.finish(&c.report)
		r = c.report
		if afterRun != nil {
			afterRun(&r)
		}
	}()
	c.build()
	if cfg.Script != nil {
		cfg.Script(c)
		return
	}
	c.safety()
	c.degraded()
	c.liveness()
	if cfg.Finish != nil {
		cfg.Finish(c)
	}
	if cfg.User == nil && cfg.Protocol == nil && !cfg.OneGroup {
		if !cfg.Trials && !cfg.FollowerCommit { // the groups of that phase have neither
			c.mistakes()
		}
		c.hosts()
	}
	return
}

// failure converts the recovered panic value p to a failure report. The panic may come from an invariant checker, or
// from the code under test.
func (c *Cluster) failure(p any) *record.Failure {
	f := &record.Failure{Seed: c.Seed, At: c.now, Trace: c.trace.Last(), Hosts: c.report.Hosts != nil,
		Trials: c.Trials, RememberCommit: c.RememberCommit, FollowerCommit: c.FollowerCommit}
	switch v := p.(type) {
	case *checkers.Broken:
		f.Invariant, f.What = v.Invariant, v.What
	case *invariant.Violation:
		f.Invariant, f.What = v.What, v.Error()
		f.Stack = string(debug.Stack())
	default:
		f.Invariant, f.What = "panic", fmt.Sprint(p)
		f.Stack = string(debug.Stack())
	}
	return f
}

// check ends the run with a failure of that invariant unless ok.
func (c *Cluster) check(ok bool, invariant, format string, args ...any) {
	c.history.Check(ok, invariant, format, args...)
}

// build creates the members, their links and the clients, and boots the members.
func (c *Cluster) build() {
	if c.Swarm != nil {
		c.swarm = *c.Swarm
	} else {
		c.swarm = swarm.Draw(c.Seed)
	}
	if c.drawsWitnesses() {
		c.swarm.DrawWitnesses(c.Seed)
		c.report.Witnesses.Runs++
	}
	if c.FollowerCommit {
		// Only calls of followers lead to offers, and only while the leader keeps no lease.
		c.swarm.FollowLeader /= 4
		c.swarm.Leases.Reads &= 1
	}
	if c.Skips {
		c.swarm.Gap[swarm.Restore] /= 4
	}
	if c.Protocol != nil {
		c.swarm.MakeForeign()
	}
	if c.User != nil {
		c.swarm.MakeRoom(c.User.Bytes)
		// Don't simulate state machines with their own storage, because the user's state machine always restarts empty.
		c.swarm.Databases = 0
		// Apply entries one at a time, so that a panic in the user's state machine is reported for the exact entry.
		c.swarm.Batchers = 0
		// Don't encode simulated results with gob. Its type IDs are process-wide, so using it here could change the gob
		// output of the user's state machine.
		c.swarm.Results.Varied = false
	}
	if c.Budget == 0 {
		c.Budget = eventBudget
	}
	n := c.swarm.Machines()
	var watched []*checkers.Member
	for i := range n {
		watched = append(watched, checkers.NewMember(i, c.swarm.ID(i)))
		watched[i].Witness = c.swarm.Witnesses.Machines>>i&1 == 1
	}
	c.history = checkers.New(watched, c.swarm.Limits, c.swarm.ValueBytes, c.swarm.Keys)
	c.history.Results, c.history.Databases = c.swarm.Results, c.swarm.Databases != 0
	c.history.Witnesses = c.swarm.Witnesses.On()
	if c.Trials {
		c.history.Trials = checkers.NewTrials()
	}
	c.histories = append(c.histories, c.history)
	for _, w := range watched {
		c.members = append(c.members, newMember(c, w))
	}
	for from := range n {
		for to := range n {
			c.links = append(c.links, newLink(c, from, to))
		}
	}
	if c.swarm.Hostile.On {
		last := c.members[n-1]
		last.Hostile, last.gone = true, true
	}
	c.first = c.firstConfiguration()
	for _, m := range c.members {
		if m.Hostile {
			continue
		}
		switch {
		case m.Index >= c.swarm.Members:
			m.disk.Begin(raft.Configuration{})
		case c.ExistingData != 0:
			c.history.BeginWithData(message.EmptyStart(c.first, 2), c.ExistingData)
			m.disk.ReplaceWithData(c.first, c.ExistingData)
		default:
			m.disk.Begin(c.first)
		}
		m.boot()
	}
	c.history.Founded(c.members[0].Member)
	for i := range c.swarm.Clients {
		c.clients = append(c.clients, newClient(c, i))
	}
}

// firstConfiguration makes the first machines voters. The others wait to be added.
func (c *Cluster) firstConfiguration() raft.Configuration {
	var conf raft.Configuration
	draw := swarm.NewStream(c.Seed, 7001)
	if last := c.members[len(c.members)-1]; last.Hostile && c.swarm.Hostile.Learner {
		conf.Learners = []raft.Peer{{ID: last.ID, Addr: last.addr}}
	}
	for i, p := range c.peers()[:c.swarm.Members] {
		p.Priority = c.swarm.Priority(draw)
		switch {
		case c.swarm.Witnesses.Machines>>i&1 == 1:
			p.Priority = raft.Witness
		case i == 0:
			p.Priority = max(p.Priority, 0) // one voter must be able to lead
		}
		conf.Voters = append(conf.Voters, p)
	}
	if c.swarm.Portable {
		conf.Life = message.PortableLife
	}
	if c.swarm.Limits.Foreign || c.swarm.Portable {
		message.SetIncarnations(&conf, func(raft.PeerID) uint64 { return message.ForeignIncarnation })
		return conf
	}
	return message.WithOrigin(conf)
}

// after runs f when d has passed.
func (c *Cluster) after(d time.Duration, f func()) { c.queue.push(c.now+max(d, 0), f) }

// step runs the next event. It returns false if there is none before the deadline, and sets the
// clock to the deadline.
func (c *Cluster) step(deadline time.Duration) bool {
	e, ok := c.queue.pop(deadline)
	if !ok {
		c.now = max(c.now, deadline)
		return false
	}
	c.now = e.at
	for _, h := range c.histories {
		h.Now = e.at
	}
	c.report.Events++
	c.check(c.report.Events < c.Budget, "I33 convergence", "more than %d events", c.Budget)
	e.run()
	return true
}

// runUntil runs all events up to a virtual time.
func (c *Cluster) runUntil(deadline time.Duration) {
	for c.step(deadline) {
	}
}

// runWhile runs events while cond holds, at most until the deadline. It reports whether cond has
// ended.
func (c *Cluster) runWhile(cond func() bool, deadline time.Duration) bool {
	for cond() {
		if !c.step(deadline) {
			return !cond()
		}
	}
	return true
}

// safety runs the first phase of a simulation, in which clients read and write while random faults are injected.
func (c *Cluster) safety() {
	c.start()
	c.runUntil(c.swarm.Length)
}

func (c *Cluster) start() {
	c.firing, c.serving = true, true
	c.startFaults()
	c.startOperator()
	c.startHostile()
	for _, cl := range c.clients {
		cl.next(cl.draw.Wait(c.swarm.Election))
	}
	c.startSessionClients()
}

// leader returns the member that leads in the highest term, nil if none does.
func (c *Cluster) leader() *member {
	var best *member
	for _, m := range c.members {
		if m.up() && m.Status.Role == core.Leader && (best == nil ||
			m.Status.Term > best.Status.Term) {
			best = m
		}
	}
	return best
}

// anyLeader returns one of the members that believe they lead, or nil. A deposed leader may be
// among them.
func (c *Cluster) anyLeader(u float64) *member {
	var all []*member
	for _, m := range c.members {
		if m.up() && m.Status.Role == core.Leader {
			all = append(all, m)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return all[swarm.Scale(u, len(all))]
}

func (c *Cluster) member(id raft.PeerID) *member {
	for _, m := range c.members {
		if m.ID == id {
			return m
		}
	}
	return nil
}
