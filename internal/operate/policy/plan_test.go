package policy

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// group reads members such as "A B,dead c,west +d@B". Capitals vote, A leads, and + applies.
// V and W are witnesses.
func group(text string) *Group {
	g := &Group{Leader: "A"}
	for _, word := range strings.Fields(text) {
		if id, addr, ok := strings.Cut(word[1:], "@"); ok {
			a := raft.Peer{ID: raft.PeerID(id), Addr: addr}
			if id == "w" {
				a.Priority = raft.Witness
			}
			g.Applicants = append(g.Applicants, a)
			continue
		}
		m := Member{Voter: word < "a", HealthyFor: time.Hour}
		m.ID, m.Addr = raft.PeerID(word[:1]), word[:1]
		if strings.Contains("VWvw", m.Addr) {
			m.Priority = raft.Witness
		}
		for _, trait := range strings.Split(word, ",")[1:] {
			switch trait {
			case "dead":
				m.HealthyFor, m.AilingFor, m.SilentFor = 0, time.Hour, time.Hour
			case "gone":
				m.HealthyFor, m.AilingFor, m.SilentFor = 0, 20*time.Second, 20*time.Second
			case "stalled":
				m.HealthyFor, m.AilingFor = 0, time.Hour
			case "full":
				m.HealthyFor = 0
			case "behind":
				m.HealthyFor, m.AilingFor, m.FollowingFor = 0, time.Hour, time.Hour
			case "starting":
				m.HealthyFor, m.AilingFor, m.FollowingFor = 0, time.Second, time.Second
			case "silent":
				m.HealthyFor, m.AilingFor, m.SilentFor = 0, time.Second, time.Second
			case "new":
				m.HealthyFor = time.Second
			case "reader":
				m.Ineligible = true
			case "leaving":
				m.Leaving = true
			case "meek":
				m.Priority = raft.NeverLeader
			case "last":
				m.Rank = 9
			default:
				if addr, found := strings.CutPrefix(trait, "at:"); found {
					m.FoundAt = addr
				} else {
					m.Zone = trait
				}
			}
		}
		g.Members = append(g.Members, m)
	}
	return g
}

func TestPlan(t *testing.T) {
	for _, c := range []struct {
		voters      int
		group, want string
	}{
		{3, "A B C d", "^$"},
		{3, "A B C +d@d", "^add learner d:"},
		{3, "A B C +C@x", "^C at x can't join"},
		{3, "A B C +d@C +e@e", "^add learner e:"},
		{3, "A B C,silent +C@x", "^voter C is silent"}, // a claim is not enough
		{3, "A B C,at:x +C@x", "^move C: C answers at x$"},
		{3, "A,at:B B,at:C C,at:A", "^move A, move B, move C:"},
		{3, "A,at:B B,at:C C d,at:x", "^move d:"},
		{3, "A B,at:d C d,gone", "^B answers at d, which can't be stored"},
		{3, "A B,at:x C,at:x", "^$"},
		{3, "A B C d,silent,at:x", "^learner d is silent"},
		{3, "A B C,dead +d@C", "^remove C:"},
		{3, "A B C,gone +d@C", "^d can't join while the silent voter C has its address"},
		{3, "A,at:C B C,dead +d@A", "^move A, remove C:"},
		{3, "A,at:w B,dead C w,at:B +d@A", "^move A, move w, remove B:"},
		{3, "A,at:B B,at:A C,dead +d@A", "^move A, move B:"},
		{3, "A,at:C B C,gone +d@A", "^voter C is silent"},
		{3, "A,at:B B,dead W,at:A +d@W", "^add voter d, move W, move A, remove B:"},
		{3, "A,at:B B,gone W,at:A +d@W", "^voter B is silent"},
		{3, "A B,dead W,at:B +d@W", "^add voter d, move W, remove B:"},
		{3, "A B,dead W +d@W", "^voter B is dead"},
		{3, "A b", "needs 2 stable learners"},
		{3, "A b c", "^promote b, promote c:"},
		{3, "A B c,new d,reader e", "^promote e:"},
		{3, "A b,east c,east d,west", "^promote b, promote d:"},
		{3, "A B C,silent d", "^voter C is silent"},
		{3, "A B C,dead d,new", "^voter C is dead"},
		{3, "A B C,dead d,behind", "^promote d, remove C:"},
		{3, "A B,behind C,dead d,behind", "^promote d, remove C:"},
		{3, "A B,dead W c,behind", "^promote c, remove B:"},
		{3, "A B C,dead d,behind e", "^promote e, remove C:"},
		{3, "A B C,dead d,behind +e@e", "^add learner e:"},
		{3, "A B C,dead d,starting", "^voter C is dead, and the learner d is not stable yet"},
		{3, "A B C,dead d,behind,reader", "^voter C is dead"},
		{3, "A B C,dead w,behind", "^voter C is dead"},
		{3, "A B C,gone d,behind", "^voter C is silent"},
		{3, "A B C,leaving d,behind", "^voter C is leaving"},
		{3, "A b,behind c,behind", "^the group has 1 voters"},
		{3, "A B c,behind", "^the group has 2 voters"},
		{5, "A B C d,behind e,behind", "^the group has 3 voters"},
		{3, "A B C,dead d,stalled", "^voter C is dead, and the learner d is not stable yet"},
		{3, "A B C,dead d,silent e,reader w,new", "^voter C is dead, and no learner can replace it"},
		{3, "A B C,dead d e,west", "^promote e, remove C: C has been silent for 1h"},
		{3, "A B C,gone d e,west", "^promote e, demote C: C has been silent for 20s"},
		{3, "A B C,stalled d", "^promote d, demote C: C has been unhealthy for 1h"},
		{3, "A,stalled B C d", "^$"},
		{3, "A B C,gone d,new e,reader", "^voter C is silent, and no stable learner"},
		{3, "A B C d,gone", "^learner d is silent"},
		{5, "A B C D,gone E,gone", "^demote D, demote E:"},
		{5, "A B C D,gone E,gone f", "^promote f, demote D:"},
		{5, "A B C D E,gone", "^voter E is silent"},
		{5, "A B C D,gone", "^demote D:"},
		{3, "A B C d,dead", "^remove d:"},
		{5, "A B C D,dead E,dead", "^remove D:"},
		{5, "A B C D,last", "^demote D:"},
		{3, "A B C D,silent", "^voter D is silent"},
		{3, "A B C D E", "fewer would tolerate fewer failures"},
		{3, "A B C,east d,west", "^promote d, demote B: zone"},
		{3, "A B C,east,new d,west", "^$"},
		{3, "A B C,east,meek d,west,meek", "^$"}, // only one could lead
		{3, "A B C d,leaving", "^remove d: d is leaving"},
		{3, "A,leaving B C d,leaving e", "^promote e, remove A:"},
		{3, "A B C,leaving,west d", "^promote d, remove C:"},
		{3, "A B C,leaving d,new", "^voter C is leaving, and waits"},
		{3, "A B,gone C d,leaving", "^remove d:"},
		{5, "A B C D,leaving E,leaving", "^voter D is leaving"},
		{3, "A,last B C d", "^promote d, demote A:"},
		{3, "A B C,last,west d", "^$"},

		{3, "A B W", "^$"},
		{3, "A B W v c", "^$"},
		{3, "A B +w@w", "^add learner w:"},
		{3, "A B C d,silent +w@w", "^add learner w:"},
		{3, "A B v w", "^promote v:"},
		{3, "A B w c", "^promote c:"},
		{3, "A,east B,west w,north c,east", "^promote w:"},
		{3, "A v w", "^the witness v votes only beside two full members"},
		{3, "A v,east w,west b", "^promote v, promote b:"},
		{5, "A B W v c", "needs 2 stable learners"},
		{5, "A B C d w", "^promote d, promote w:"},
		{3, "A B C w,west", "^the witness w has no vote"},
		{3, "A B C,gone w", "^voter C is silent, and no stable learner"},
		{3, "A B C,dead w", "^voter C needs a full member"},
		{3, "A B C,leaving w", "^voter C needs a full member"},
		{3, "A B C,dead +w@C", "^voter C is dead"},
		{3, "A B,dead W v c", "^promote c, remove B:"},
		{3, "A B,dead W +c@B", "^add voter c, remove B:"},
		{3, "A B,dead W c,new +c@B", "^voter B is dead"},
		{3, "A B W,dead v c", "^promote v, remove W:"},
		{3, "A B W,dead v,new c", "^voter W is dead"},
		{3, "A B W,dead c", "^promote c, remove W:"},
		{3, "A B V,dead +w@V", "^remove V:"},
		{3, "A B W,gone v c", "^promote v, demote W:"},
		{3, "A B W,gone c", "^the witness W is silent, and no other witness"},
		{3, "A B,silent W,stalled v", "^voter B is silent"}, // only W has what B lacks
		{3, "A B W v,west", "^promote v, demote W: zone"},
		{5, "A B C,gone D,gone W", "^demote C, demote D:"},
		{5, "A,east B,east C,west W,north", "^demote B:"},
	} {
		p := Policy{Voters: c.voters, StableAfter: time.Minute, DeadAfter: time.Minute}
		p.UnfitAfter = 10 * time.Second
		require.Regexp(t, c.want, p.Plan(group(c.group)).String(), c.group)
	}
}

func TestNobodyIsDeadByDefault(t *testing.T) {
	require.Zero(t, Policy{Voters: 3}.Plan(group("A B C d,dead")))
	require.Empty(t, Policy{Voters: 3}.Plan(group("A B C,dead d")).Remove)
	step := Policy{Voters: 3}.Plan(group("A B C,dead d,behind"))
	require.Empty(t, step.Peers())
}

func TestPlanWhileDisksAreFull(t *testing.T) {
	for members, want := range map[string]string{
		"A,full B,full C,dead d":                     "^promote d, remove C:",
		"A,full B,dead W c":                          "^promote c, remove B:",
		"A B,full C,full d":                          "^no change is made until the group can commit",
		"A,full B,full C,full +d@d":                  "^add learner d:",
		"A,full B,full C,full D,full E,full,leaving": "^voter E is leaving",
	} {
		g := group(members)
		g.LacksRoom = true
		p := Policy{Voters: 5, StableAfter: time.Minute, UnfitAfter: 10 * time.Second, DeadAfter: time.Minute}
		require.Regexp(t, want, p.Plan(g).String(), members)
	}
}

func TestFullDisksBlockNoChangeWhileAMajorityAnswers(t *testing.T) {
	full := func(id raft.PeerID) health.Finding { return health.Finding{Member: id, Kind: health.DiskFull} }
	silent := func(id raft.PeerID) health.Finding { return health.Finding{Member: id, Kind: health.Silent} }
	for name, c := range map[string]struct {
		problems []health.Finding
		plans    bool
	}{
		"the leader is full":         {[]health.Finding{full("a"), silent("c")}, true},
		"a follower is full":         {[]health.Finding{full("b"), silent("c")}, true},
		"the leader is cut off":      {[]health.Finding{full("a"), silent("b"), silent("c")}, false},
		"the leader also hangs":      {[]health.Finding{full("a"), {Member: "a", Kind: health.Stalled}}, false},
		"the disk is not the reason": {[]health.Finding{full("c")}, false},
	} {
		look := Look{ID: "a", Term: 1, Verdict: health.Verdict{Leads: true, Problems: c.problems}}
		look.Configuration.Voters = []raft.Peer{{ID: "a"}, {ID: "b"}, {ID: "c"}}
		g, ok := new(Watch).See(&look)
		require.Equal(t, c.plans, ok, name)
		require.Equal(t, c.plans, g.LacksRoom, name)
	}
}

func TestWatchStartsOver(t *testing.T) {
	silent := Look{Term: 1, Configuration: raft.Configuration{Voters: []raft.Peer{{ID: "b"}}}}
	silent.Verdict.CanCommit = true
	silent.Verdict.Problems = []health.Finding{{Member: "b", Kind: health.Silent}}
	for name, interrupt := range map[string]func(*Look){
		"another term":        func(l *Look) { l.Term++ },
		"the leader is stuck": func(l *Look) { l.Verdict.CanCommit = false },
		"the member answers":  func(l *Look) { l.Verdict.Problems = nil },
	} {
		w, other := Watch{Interval: time.Second}, silent
		w.See(&silent)
		g, _ := w.See(&silent)
		require.Equal(t, 2*time.Second, g.Members[0].SilentFor)
		interrupt(&other)
		w.See(&other)
		g, _ = w.See(&silent)
		require.Equal(t, time.Second, g.Members[0].SilentFor, name)
	}
}

func TestTimeAsALearnerMakesNoVoterUnfit(t *testing.T) {
	w, look := Watch{Interval: time.Second}, Look{Term: 1}
	look.Verdict.CanCommit = true
	look.Verdict.Problems = []health.Finding{{Member: "b", Kind: "behind"}}
	look.Configuration = raft.Configuration{Learners: []raft.Peer{{ID: "b"}}}
	for range 20 {
		w.See(&look)
	}

	look.Configuration = raft.Configuration{Voters: []raft.Peer{{ID: "b"}}}
	g, _ := w.See(&look)
	require.Equal(t, time.Second, g.Members[0].AilingFor)
}

func TestLearnerFollowsWhileItGetsEntriesAndIsOnlyBehind(t *testing.T) {
	w, look := Watch{Interval: time.Second}, Look{Term: 1}
	look.Verdict.CanCommit, look.Configuration.Learners = true, []raft.Peer{{ID: "b"}}
	see := func(replicating []raft.PeerID, kinds ...string) time.Duration {
		look.Replicating, look.Verdict.Problems = replicating, nil
		for _, kind := range kinds {
			look.Verdict.Problems = append(look.Verdict.Problems, health.Finding{Member: "b", Kind: kind})
		}
		g, _ := w.See(&look)
		return g.Members[0].FollowingFor
	}
	b := []raft.PeerID{"b"}
	require.Equal(t, 1*time.Second, see(b, health.Behind))
	require.Equal(t, 2*time.Second, see(b))
	require.Equal(t, 3*time.Second, see(b, health.Behind))
	require.Zero(t, see(b, health.Behind, health.Unreachable))
	require.Zero(t, see(nil, health.Behind), "it copies a snapshot")
}
