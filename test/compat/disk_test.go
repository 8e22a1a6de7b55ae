package compat

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLongDiskStored continues from each release's golden directories of a group with a state on disk, indexes,
// cursors of pages, and a log that has skipped. Then the last release takes them back. testdata/typed/stored_disk.go says
// what is in them.
func TestLongDiskStored(t *testing.T) {
	long(t)
	continueTyped(t, "disk.tar.gz", "stored_disk", "stored_steps", "options", "atomic", "devices")
}

// TestLongUpgradeOfAStateOnDisk takes two members on disk and one in memory from the last release to this checkout and back,
// one at a time. Each version sends its state to the other, continues the other's cursors, and follows its skip.
func TestLongUpgradeOfAStateOnDisk(t *testing.T) {
	long(t)
	g := startDiskGroup(t, lastRelease.source(t).typedVersion(t, "old", diskFiles...), checkout(t).typedVersion(t, "new", diskFiles...))
	a, b := g.members[0], g.members[1]
	endLoad := g.load("first", g.members)
	g.verifyIndexes()

	g.restart(a, g.new)
	for _, pair := range [][2]*member{{a, b}, {b, a}} {
		g.restartBehindTheLog(pair[0], pair[1])
		g.under(pair[0], g.verifyIndexes)
	}
	endLoad()
	g.skipUnder(a, b)
	g.skipUnder(b, a)
	g.compareStates()

	endLoad = g.load("second", g.members)
	for _, m := range g.members[1:] {
		g.restart(m, g.new)
	}
	g.crashLeader(a)
	g.verifyIndexes()
	for _, m := range g.members {
		g.restart(m, g.old)
		g.verifyIndexes()
	}
	endLoad()
	g.compareStates()
}

// diskFiles are the files of testdata/typed that give a member's program a state on disk.
var diskFiles = []string{"options", "atomic", "devices", "devices_routes"}

// diskGroup runs testdata/typed/process.go with the routes of devices_routes.go.
type diskGroup struct {
	typedGroup
	// devices is how many devices are registered.
	devices int
}

func startDiskGroup(t *testing.T, old, current version) *diskGroup {
	// The restores take the feed back, so nothing receives it.
	members := membersOf("", newProcesses(t, 3)...)
	members[2].args = append(members[2].args, "--typed-state=memory")
	g := &diskGroup{typedGroup: typedGroup{upgrade: &upgrade{t: t, old: old, new: current, members: members}}}
	for _, m := range members {
		m.start(old)
	}
	g.begin()
	return g
}

// verifyIndexes registers a device and its duplicate through each member, and then reads all listings.
func (g *diskGroup) verifyIndexes() {
	for _, m := range g.members {
		g.must("a registration", func(m *member) error {
			_, err := m.call("POST", fmt.Sprint("/devices/", g.devices))
			return err
		}, m)
		g.mustFail(m, fmt.Sprint("/duplicates/", g.devices/2), "duplicate key")
		g.devices++
	}
	for name, step := range map[string]int{"map": 1, "serial": 1, "mac": 2, "tag": 2, "owner": 3} {
		var want []int
		for number := 0; number < g.devices; number += step {
			want = append(want, number)
		}
		if name == "owner" {
			slices.Reverse(want)
		}
		for first := range g.members {
			require.Equal(g.t, want, g.listing(name, first), "the listing %q, begun on %v", name, g.members[first])
		}
	}
}

// listing returns the numbers of a listing's devices. It gets each page from the next member.
func (g *diskGroup) listing(name string, first int) (numbers []int) {
	for i, cursor := first, ""; i == first || cursor != ""; i++ {
		var page struct {
			Items []struct{ Number int }
			Next  string
		}
		g.must("a page", func(m *member) error {
			text, err := m.call("GET", "/listings/"+name+"?cursor="+cursor)
			if err != nil {
				return err
			}
			return json.Unmarshal([]byte(text), &page)
		}, g.members[i%len(g.members)])
		for _, d := range page.Items {
			numbers = append(numbers, d.Number)
		}
		cursor = page.Next
	}
	return numbers
}

// skipUnder passes the state through a temporary group whose log is far ahead, and restores that group's backup.
func (g *diskGroup) skipUnder(leader, restorer *member) {
	g.t.Logf("%v skips to the index of a backup that %v restores", leader, restorer)
	g.lead(leader)
	index := leader.status().Log.Last + 1<<40
	ahead := membersOf("", newProcesses(g.t, 3)...)[0]
	ahead.args = append(ahead.args, "--peers", ahead.id+"="+ahead.addr, "--first-index", fmt.Sprint(index), "--typed-state=memory")
	ahead.start(leader.version)
	for _, pair := range [][2]*member{{leader, ahead}, {ahead, restorer}} {
		file := filepath.Join(g.t.TempDir(), "backup")
		pair[0].operate(leader.version, "backup", file)
		// The raftctl of release 16 does not pass --hold=false on to the member.
		pair[1].operate(g.new, "restore", "--hold=false", "--yes", file)
	}
	ahead.shutDown()
	g.verify()
	g.verifyIndexes()
	require.Greater(g.t, leader.status().Log.Last, index)
}
