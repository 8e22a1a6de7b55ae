package others

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

var (
	seedFlag = flag.Int64("seed", -1,
		"the one seed that TestMixedGroup runs; with -v it prints every event")
	seedsFlag = flag.Uint64("seeds", 300, "how many seeds TestMixedGroups runs")
	fromFlag  = flag.Uint64("from", 1, "the first seed of TestMixedGroups")
)

func quiet(string, ...any) {}

// TestMixedGroups runs groups in which both libraries work together.
func TestMixedGroups(t *testing.T) {
	terms, byEtcd, entries := 0, 0, 0
	began := time.Now()
	for seed := *fromFlag; seed < *fromFlag+*seedsFlag; seed++ {
		h, err := run(t, seed, defect{}, quiet)
		if err != nil {
			t.Errorf("seed %d: %v\nreplay it in test/others: go test -run 'TestMixedGroup$' -v -seed %d",
				seed, err, seed)
		}
		terms, byEtcd, entries = terms+len(h.leaders), byEtcd+h.byEtcd, entries+len(h.entries)
	}
	t.Logf("%d groups in %v: %d entries, %d terms had a leader, %d of them one of etcd's", *seedsFlag,
		time.Since(began).Round(time.Millisecond), entries, terms, byEtcd)
	if *seedsFlag < 100 {
		return // what follows may fail by chance
	}
	require.Greater(t, 4*byEtcd, terms, "members of etcd's lead too rarely to test anything")
	require.Greater(t, 4*(terms-byEtcd), terms, "our members lead too rarely to test anything")
}

// TestMixedGroup replays one seed.
func TestMixedGroup(t *testing.T) {
	log := quiet
	if testing.Verbose() && *seedFlag >= 0 {
		log = func(format string, args ...any) { fmt.Printf(format+"\n", args...) }
	}
	_, err := run(t, uint64(max(*seedFlag, 0)), defect{}, log)
	require.NoError(t, err)
}

// TestSeedsCanBeReplayed runs a seed twice, and compares every event.
func TestSeedsCanBeReplayed(t *testing.T) {
	events := func() string {
		var b strings.Builder
		_, err := run(t, 1, defect{}, func(format string, args ...any) {
			fmt.Fprintf(&b, format+"\n", args...)
		})
		require.NoError(t, err)
		return b.String()
	}
	first, second := events(), events()
	require.True(t, first == second, "the same seed gives another run")
}

// TestPlantedDefects proves that each check of a mixed group can fail.
func TestPlantedDefects(t *testing.T) {
	for _, d := range []struct {
		name, noticed string
		defect
	}{
		{"our members vote for every candidate", "has two leaders", defect{
			deliver: func(_ *world, f *flight) bool {
				if m, ours := f.msg.(raft.Message); ours {
					if vote, ok := m.Body.(*message.RequestVoteReply); ok && !vote.Pre {
						vote.Granted = true
					}
				}
				return true
			},
		}},
		{"a restarted member has lost its last entries", "another member has applied", defect{
			restart: func(disk *stored) { disk.log = disk.log[:max(1, len(disk.log)-20)] },
		}},
		{"etcd's members never hear ours", "no new command is applied everywhere", defect{
			deliver: func(w *world, f *flight) bool { return w.isEtcd(f.from) || !w.isEtcd(f.to) },
		}},
	} {
		t.Run(d.name, func(t *testing.T) {
			for seed := range uint64(500) {
				if _, err := run(t, seed, d.defect, quiet); err != nil {
					t.Logf("seed %d: %v", seed, err)
					if strings.Contains(err.Error(), d.noticed) {
						return
					}
				}
			}
			t.Error("not noticed in 500 groups")
		})
	}
}
