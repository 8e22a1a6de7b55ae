package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// lateAmount is the argument of the command that the retired processes acknowledge after their group was deleted.
const lateAmount = 1000

// outliveDeletion cuts off and retires n5 and n6, which are a majority of acme, and calls replace. The two then
// acknowledge a write, and are reconnected. outliveDeletion returns when the verdict names both.
func outliveDeletion(t *testing.T, replace func(*rig)) (*rig, raft.GroupID) {
	r, old := newSplitRig(t, slowBeats, quickDeaths)
	r.cutOff("n5", "n6")
	c := operated{r.up["n1"]}
	require.NoError(t, c.Drain(r.minute(), "n5", true))
	require.NoError(t, c.Drain(r.minute(), "n6", true))
	replace(r)
	require.NotEqual(t, old, c.dir.group("acme").ID)
	sum, err := tallyAdd.Do(r.minute(), r.up["n5"].Group("acme"), lateAmount)
	require.NoError(t, err)
	require.Equal(t, 7+lateAmount, sum)
	r.net.Heal()
	r.awaitKeepers("n5", "n6")
	return r, old
}

func (r *rig) keptWarnings() []node.HostFinding {
	return slices.DeleteFunc(r.verdictAt("n1").Warnings, func(f node.HostFinding) bool { return f.Kind != "kept" })
}

func (r *rig) awaitKeepers(ids ...raft.PeerID) {
	r.t.Helper()
	r.eventually("the verdict names the processes with kept replicas", func() bool {
		return slices.EqualFunc(r.keptWarnings(), ids, func(f node.HostFinding, id raft.PeerID) bool { return f.Member == id })
	})
}

// storedAmounts reads the commands in the log of a stopped process, as the command "inspect" does.
func (r *rig) storedAmounts(on raft.PeerID, g raft.GroupID) (amounts []int) {
	d, err := datadir.OpenStopped(r.dirs[on], func([]raft.GroupID) (raft.GroupID, error) { return g, nil }, nil)
	require.NoError(r.t, err)
	defer d.Close()
	require.NoError(r.t, d.Entries(d.First, d.Last.Index, func(e *raft.Entry) error {
		if amount, ok := tallyAdd.Decode(e.Data); ok {
			amounts = append(amounts, amount)
		}
		return nil
	}))
	return amounts
}

func (r *rig) recreateAcme() {
	require.NoError(r.t, r.up["n1"].Delete(r.minute(), "acme"))
	require.NoError(r.t, r.up["n1"].Create(r.minute(), "acme"))
	_, err := tallyAdd.Do(r.minute(), r.up["n1"].Group("acme"), 7)
	require.NoError(r.t, err)
}

func TestRetiredProcessesKeepWritesAcknowledgedAfterDeletion(t *testing.T) {
	slow.Test(t)
	for name, replace := range map[string]func(*rig){
		"deletion": (*rig).recreateAcme,
		"restore": func(r *rig) {
			staged := r.deskAt("n1").stage("acme", 1000)
			r.deskAt(staged.Replicas[0]).restoreSeven(staged)
			require.NoError(r.t, r.up["n1"].sync(r.minute()))
		},
		"forgotten processes": func(r *rig) {
			require.NoError(r.t, operated{r.up["n1"]}.Pause(r.minute(), false))
			r.recreateAcme()
			r.eventually("both are forgotten", func() bool { return len(r.state("n1").Processes()) == 4 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				r, old := outliveDeletion(t, replace)

				require.Equal(t, []raft.PeerID{"n5", "n6"}, r.holders(old))
				r.requireSum("acme", 7)
				warning := r.keptWarnings()[0]
				require.Equal(t, []raft.GroupID{"acme"}, warning.Examples)
				require.Contains(t, warning.Text, old)
				require.NotContains(t, findingKinds(r.verdictAt("n1").Warnings), "n5:retired")
				r.eventually("the old group has stopped", func() bool { _, runs := r.up["n6"].host.Group(old); return !runs })

				r.stop("n5")
				require.Equal(t, []int{7, lateAmount}, r.storedAmounts("n5", old))
				r.start("n5")
				r.awaitKeepers("n5", "n6")

				require.NoError(t, r.up["n5"].Host().Remove(r.minute(), old))
				r.awaitKeepers("n6")
			})
		})
	}
}

func TestVerdictWarnsOfWritesOnAStoppedRetiredProcess(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, _ := outliveDeletion(t, (*rig).recreateAcme)
		r.stop("n5")
		r.eventually("the verdict warns of the writes", func() bool {
			return slices.ContainsFunc(r.verdictAt("n1").Warnings, func(f node.HostFinding) bool {
				return f.Member == "n5" && strings.Contains(f.Text, "may have the last writes")
			})
		})
	})
}

func TestKeptReplicasDoNotClaimTheirNameInNewDirectory(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		r, old := outliveDeletion(t, func(r *rig) { require.NoError(t, r.up["n1"].Delete(r.minute(), "acme")) })
		all := r.ids()
		r.stop(all...)
		for _, id := range all {
			require.NoError(t, os.RemoveAll(filepath.Join(r.dirs[id], "directory")))
			r.start(id)
		}
		r.deskAt("n1").send(200, "POST /directory/bootstrap")

		r.awaitKeepers("n5", "n6")
		names, err := r.up["n5"].Groups(r.minute())
		require.NoError(t, err)
		require.Equal(t, []string{"ballast"}, names)
		require.Equal(t, []raft.PeerID{"n5", "n6"}, r.holders(old))
	})
}
