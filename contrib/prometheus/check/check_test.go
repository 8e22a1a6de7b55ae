package check

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/common/promslog"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	raftprom "github.com/jraft-go/jraft/contrib/prometheus"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/transport"
)

// none is a state machine without a state.
type none struct{}

func (none) Apply(raft.Entry) any             { return nil }
func (none) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (none) Restore(fsm.SnapshotReader) error { return nil }

var members = []raft.PeerID{"n1", "n2", "n3"}

const (
	length = 15 * time.Minute // of a history
	pause  = 15 * time.Second // between two scrapes
)

// observe runs a group in virtual time, with a fault from the beginning.
// It returns what Prometheus has seen. Each member is given a command every second.
func observe(t *testing.T, fault func(*rafttest.Group), change func(*node.Options)) *history {
	h := newHistory()
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, len(members), func() fsm.StateMachine { return none{} },
			rafttest.WithOptions(change))
		g.Apply(nil)
		fault(g)
		for next, end := time.Now(), time.Now().Add(length); next.Before(end); {
			var running []prometheus.Collector
			for _, id := range members {
				if n := g.Node(id); n != nil {
					running = append(running, raftprom.NewCollector(n))
					n.Submit([]byte("command"), nil)
				}
			}
			if !time.Now().Before(next) {
				h.scrape(t, running...)
				next = next.Add(pause)
			}
			time.Sleep(time.Second)
		}
		g.Heal()
		time.Sleep(time.Minute) // until the last slow write has ended
	})
	return h
}

func healthy(*rafttest.Group) {}

// expiring is a transport whose certificate expires in an hour.
type expiring struct{ transport.Transport }

func (expiring) PeerError(string) error        { return nil }
func (expiring) CertificateExpires() time.Time { return time.Now().Add(time.Hour) }

func defaults(*node.Options) {}

// rules returns the alerts for one group.
func rules(t *testing.T) []rulefmt.Rule { return ruleGroups(t)[0].Rules }

// ruleGroups returns all alerts. Limits that take millions of entries to reach are lower: groups of
// rafttest take a snapshot after 50 small entries already.
func ruleGroups(t *testing.T) []rulefmt.RuleGroup {
	text, err := os.ReadFile("../alerts.yml")
	require.NoError(t, err)
	for limit, lower := range map[string]string{"67108864": "4096", "100000": "50"} {
		require.Equal(t, 1, strings.Count(string(text), limit))
		text = []byte(strings.Replace(string(text), limit, lower, 1))
	}
	parsed, errs := rulefmt.Parse(text, false, model.UTF8Validation, language,
		promslog.NewNopLogger())
	require.Empty(t, errs)
	return parsed.Groups
}

// firing returns the alerts that fire at the end of the history.
func (h *history) firing(t *testing.T, rules []rulefmt.Rule) (names []string) {
	for _, r := range rules {
		fires := true
		for age := time.Duration(0); age <= time.Duration(r.For); age += pause {
			fires = fires && len(h.query(t, r.Expr, h.last.Add(-age))) > 0
		}
		if fires {
			names = append(names, r.Alert)
		}
	}
	return names
}

func TestAlerts(t *testing.T) {
	all := rules(t)
	seen := map[string]bool{ // see TestAlertsOnSamples
		"RaftClock": true, "RaftStateDiverged": true, "RaftIdempotencyKeys": true, "RaftSlowMember": true,
		"RaftApplication": true, "RaftWitnessFillsUp": true, "RaftOverloaded": true,
	}
	for _, test := range []struct {
		name   string
		fault  func(*rafttest.Group)
		change func(*node.Options)
		alerts []string
	}{
		{"none", healthy, defaults, nil},
		{"one member is down", func(g *rafttest.Group) { g.Crash("n2") }, defaults,
			[]string{"RaftMemberDown"}},
		{"two members are down", func(g *rafttest.Group) { g.Crash("n2", "n3") }, defaults,
			[]string{"RaftNoLeader", "RaftCommandsFail"}},
		{"a disk hangs", func(g *rafttest.Group) {
			slow := members[0]
			if g.Leader() == slow {
				slow = members[1]
			}
			g.SlowDisk(length, slow)
		}, defaults, []string{"RaftMemberDown"}},
		{"all disks hang", func(g *rafttest.Group) { g.SlowDisk(length) }, defaults,
			[]string{"RaftCannotCommit", "RaftMemberDown"}},
		{"slow disks", func(g *rafttest.Group) { g.SlowDisk(300 * time.Millisecond) }, defaults,
			[]string{"RaftDisk"}},
		{"no snapshots", healthy,
			func(o *node.Options) { o.Snapshot.Entries, o.Snapshot.Bytes = 0, -1 },
			[]string{"RaftNoSnapshot"}},
		{"certificates expire soon", healthy,
			func(o *node.Options) { o.Transport = expiring{o.Transport} }, []string{"RaftCertificate"}},
		{"commands take seconds", func(g *rafttest.Group) { g.SlowDisk(2 * time.Second) }, defaults,
			[]string{"RaftDisk", "RaftCommandsFail"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			require.Equal(t, test.alerts, observe(t, test.fault, test.change).firing(t, all))
		})
		for _, name := range test.alerts {
			seen[name] = true
		}
	}
	for _, r := range all {
		require.True(t, seen[r.Alert], "no case shows that %s can fire", r.Alert)
	}
}

// TestNames checks that the alerts and the dashboard use only metrics that a group has, and that
// each alert links to the runbook's heading with its name. TestRunbookHasAllAlerts in raftctl requires those headings.
func TestNames(t *testing.T) {
	h := observe(t, func(g *rafttest.Group) { g.Crash("n2") }, defaults)
	known := append(h.names(), "jraft_log_room_bytes") // the disks of rafttest have no size
	known = append(known, optionalNames...)
	known = append(known, "ALERTS") // Prometheus itself records it
	check := func(where, expression string) {
		parsed, err := language.ParseExpr(expression)
		require.NoError(t, err, where)
		parser.Inspect(parsed, func(n parser.Node, _ []parser.Node) error {
			if s, ok := n.(*parser.VectorSelector); ok {
				require.Contains(t, known, s.Name, where)
			}
			return nil
		})
	}

	for _, r := range rules(t) {
		check(r.Alert, r.Expr)
		require.True(t, strings.HasSuffix(r.Annotations["runbook_url"], "/docs/RUNBOOK.md#"+strings.ToLower(r.Alert)), r.Alert)
	}

	for _, p := range readDashboard(t).Panels {
		for _, target := range p.Targets {
			check(p.Title, expand(target.Expr, nil))
		}
	}
}
