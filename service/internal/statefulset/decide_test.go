package statefulset

import (
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// pods reads a word for each ordinal: "up", "down" or "none", with a digit if it was deleted in
// that second. The word "old" stands for a pod that runs, but is unready and outdated.
func pods(text string) map[int]Pod {
	all := map[int]Pod{}
	for i, word := range strings.Fields(text) {
		p := Pod{Ready: strings.HasPrefix(word, "up")}
		if strings.HasPrefix(word, "old") {
			p.Outdated, p.RunningSince = true, noon
		}
		if last := word[len(word)-1]; last <= '9' {
			p.Deleted, p.Grace = noon.Add(time.Duration(last-'0')*time.Second), time.Hour
		}
		if word != "none" {
			all[i] = p
		}
	}
	return all
}

func TestDecide(t *testing.T) {
	for _, c := range []struct {
		replicas, self int
		pods           string
		want           Action
		why            string
	}{
		{3, 0, "up1 up up", Stop, "all other pods are ready"},
		{3, 0, "up1 down up", Wait, "pod 1 is not ready"},
		{3, 0, "up1 up none", Wait, "pod 2 does not exist"},
		{3, 0, "up2 up1 up", Wait, "pod 1 stops first"},
		{3, 1, "up2 up1 up", Stop, "all other"},
		{3, 0, "up1 up1 up1", Wait, "pod 1 stops first"},
		{3, 2, "up1 up1 up1", Stop, "all other"},
		{3, 0, "down1 down up", Wait, "pod 1 is not ready"}, // pod 2 may need its vote
		{3, 0, "old1 old2 up", Stop, "replaces the unready pods in turn"},
		{3, 1, "old1 old2 up", Wait, "pod 0 is not ready"},
		{3, 0, "old1 down up", Wait, "pod 1 is not ready"},
		{3, 0, "down1 down2 up", Wait, "pod 1 is not ready"},
		{3, 0, "down2 up1 up", Stop, "all other"},
		{3, 0, "down1 down none", Stop, "no pod is ready"},
		{3, 0, "up down up", Stop, "does not wait"},
		{3, 0, "none down up", Stop, "does not wait"},
		{0, 4, "up1 up1 up1 up1 up1", Stop, "scaled to zero"},
		{3, 3, "up down up up1 up1", Leave, "scaled down"},
		{3, 4, "up up up up1 down1", Leave, "scaled down"},
		{3, 2, "up up up1 up2", Wait, "pod 3 is leaving"},
		{2, 2, "up up up1", Stop, "all other"}, // nobody could take its vote
		{1, 1, "up up1 none", Wait, "pod 2 does not exist"},
	} {
		got, why := Decide(&Facts{
			View: View{c.replicas, pods(c.pods)}, Steady: patience, Self: c.self, Voters: 3,
		})
		require.Contains(t, why, c.why, c)
		require.Equal(t, c.want, got, c)
	}
}

func TestWhatElseDecides(t *testing.T) {
	for want, change := range map[Action]func(*Facts){
		Wait:  func(f *Facts) { f.Trouble = "1 is silent" },
		Leave: func(f *Facts) { f.Leaving = true },
		Stop:  func(f *Facts) { f.Trouble, f.Leaving, f.Needs = "1 is silent", true, time.Hour },
	} {
		f := Facts{View: View{3, pods("up1 up up")}, Voters: 3}
		change(&f)
		got, _ := Decide(&f)
		require.Equal(t, want, got)
	}
}

func TestAMemberWithoutAPodCountsAsDown(t *testing.T) {
	got, why := Decide(&Facts{View: View{3, pods("up1 up up")}, Voters: 3, Members: 4})
	require.Equal(t, Wait, got)
	require.Contains(t, why, "gone without a handover")
}

func TestAPodThatIsNotReadyWaitsUntilThatLasts(t *testing.T) {
	for _, last := range []string{"down1 up up", "down1 down down"} {
		f := Facts{Voters: 3, Trouble: "1 is silent"}
		decide := func(text string, at time.Duration) Action {
			f.See(View{3, pods(text)}, noon.Add(at))
			action, _ := Decide(&f)
			return action
		}
		require.Equal(t, Wait, decide("up1 down up", 0))
		require.Equal(t, Wait, decide(last, time.Minute))
		require.Equal(t, Wait, decide(last, time.Minute+patience-1))
		require.Equal(t, Stop, decide(last, time.Minute+patience))
	}
}

// Pods are deleted at random, and fail their probes for a while. Kubernetes is slow to see that one
// has begun to stop.
func TestPodsStopOneAtATimeAndAllDo(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		n := 3 + random.IntN(4)
		v := View{n, pods(strings.Repeat("up ", n))}
		facts := map[int]*Facts{}
		mended := map[int]int{} // the tick at which a pod passes its probe again
		away, since := -1, 0    // has decided to stop, and its successor is not ready yet
		for tick := range 1500 {
			now := noon.Add(time.Duration(tick) * 200 * time.Millisecond)
			if p, exists := v.Pods[away]; exists && tick == since+25 && !p.Deleted.IsZero() {
				v.Pods[away] = Pod{Deleted: p.Deleted, Grace: p.Grace}
			}
			i := random.IntN(n)
			if p := v.Pods[i]; i != away {
				if tick < 300 && random.IntN(100) == 0 {
					mended[i] = tick + random.IntN(150)
				}
				p.Ready = tick >= mended[i]
				v.Pods[i] = p
			}
			p, exists := v.Pods[i]
			switch {
			case i == away && tick < since+30:
			case i == away && !p.Deleted.IsZero():
				delete(v.Pods, i)
			case i == away:
				v.Pods[i] = Pod{Ready: exists}
				if exists {
					away = -1
				}
			case p.Deleted.IsZero():
				if tick < 300 && random.IntN(2) == 0 {
					v.Pods[i] = Pod{Ready: p.Ready, Deleted: now.Truncate(time.Second), Grace: time.Hour}
					facts[i] = &Facts{Self: i, Voters: 3}
				}
			case now.Sub(p.Deleted) >= time.Second:
				facts[i].See(View{n, maps.Clone(v.Pods)}, now)
				if action, _ := Decide(facts[i]); action == Stop {
					require.Equal(t, -1, away, "seed %d: pod %d stops, too", seed, i)
					away, since = i, tick
				}
			}
		}
		require.Equal(t, pods(strings.Repeat("up ", n)), v.Pods, "seed %d", seed)
	}
}

func TestOnlyTheTicketThatHasClaimedBootstraps(t *testing.T) {
	require.Equal(t, Claim, Permit{}.Next(""))
	require.Equal(t, Claim, Permit{}.Next("a"))
	require.Equal(t, Bootstrap, Permit{Ticket: "a"}.Next("a"))
	require.Equal(t, Join, Permit{Ticket: "a"}.Next("b"))
	require.Equal(t, Join, Permit{Ticket: "a"}.Next(""))
	require.Equal(t, Join, Permit{Withheld: true}.Next(""))
	require.Equal(t, Join, Permit{Withheld: true}.Next("a"))
	require.Equal(t, Bootstrap, Permit{Ticket: "a", Withheld: true}.Next("a"))
}
