package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

var eachPermission = flag.Bool("each-permission", false, "try every permission of the manual, with each kind of state machine")

// permission is a place where the manual lets an operator delete, empty, drop or switch off something.
type permission struct {
	name  string
	layer layer
	// kinds are the state machines that the permission applies to. The default is all that the layer can run.
	kinds []machineKind
	// isSample makes the row run without the flag -each-permission.
	isSample bool
	// use begins with the healthy machines n1, n2 and n3, and with a backup.
	use func(*fleet)
}

// TestPermissionsOutlastLaterEvents uses each permission, and then lets the later events happen. By default it runs only a
// sample. This runs all rows, which takes some minutes:
//
//	go test ./cmd/raftctl -run TestPermissions -each-permission -timeout 0
func TestPermissionsOutlastLaterEvents(t *testing.T) {
	slow.Test(t)
	for _, p := range permissions {
		for i, kind := range p.machineKinds() {
			for j, log := range []string{"compacted", "whole"} {
				if !*eachPermission && (!p.isSample || i > 0 || log == "whole") {
					continue
				}
				t.Run(fmt.Sprintf("%s/%s/%s/%s", p.layer, p.name, kind, log), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						f := p.usedIn(t, t.TempDir(), kind, log == "compacted")
						f.laterEvents(i + j)
					})
				})
			}
		}
	}
}

func (p permission) machineKinds() []machineKind {
	switch {
	case p.kinds != nil:
		return p.kinds
	case p.layer == onCluster:
		return []machineKind{typedKind}
	}
	return []machineKind{plainKind, durableKind, typedKind}
}

func (p permission) usedIn(t *testing.T, dir string, kind machineKind, compacts bool) *fleet {
	f := newFleet(t, dir)
	f.Kind, f.Compacts, f.Usual.Layer = kind, compacts, p.layer
	if compacts {
		f.Usual.Snapshot.TrailingEntries = 1
	}
	f.found([]string{"a", "b"}, "n1", "n2", "n3")
	f.write()
	f.backUp()
	f.write()
	p.use(f)
	f.check()
	f.requireErased()
	return f
}

// laterEvents lets each event happen once. One event can repair what the next would have met, so first chooses the order.
func (f *fleet) laterEvents(first int) {
	events := []func(){f.loseEachDisk, f.loseEachDatabase, f.addMachine, f.restoreOldest}
	for _, event := range slices.Concat(events[first:], events[:first], []func(){f.restartAll}) {
		event()
		f.check()
	}
	f.requireErased()
}

func (f *fleet) loseEachDisk() {
	for _, id := range f.ids() {
		f.Log("the disk of", id, "is lost")
		f.wipe(id)
		f.start(id)
		if f.Usual.Layer == onHosts {
			f.ctl("rebalance --yes")
		}
		f.check()
	}
}

func (f *fleet) loseEachDatabase() {
	for _, id := range f.ids() {
		if databases, _ := filepath.Glob(f.database(id, "*")); len(databases) > 0 {
			f.kill(id)
			f.remove(string(id) + "/*.database")
			f.start(id)
			f.check()
		}
	}
}

func (f *fleet) addMachine() {
	f.start("n9")
	switch {
	case f.Usual.Layer == onHosts:
		f.ctl("rebalance --yes")
	case f.Usual.Layer == onNodes || f.Usual.Seeds == nil:
		f.ctl("add n9=n9:7000")
	}
}

func (f *fleet) restoreOldest() {
	command := "restore ~/oldest.backup --hold=false --yes"
	if _, isOneGroup := f.Oldest["default"]; isOneGroup && f.hasManyGroups() {
		command += " --group default"
	}
	f.ctl(command)
	maps.Copy(f.Want, f.Oldest)
}

func (f *fleet) restartAll() {
	ids := f.ids()
	f.kill(ids...)
	f.start(ids...)
}

// replace starts an empty machine in place of another, and deletes the files of the old machine.
func (f *fleet) replace(old, id raft.PeerID) {
	f.start(id)
	switch {
	case f.Usual.Layer == onCluster:
		f.ctl(fmt.Sprintf("drain %s --retire --yes", old))
	case f.Usual.Layer == onHosts:
		f.ctl(fmt.Sprintf("drain %s --yes", old))
	case f.settings(id).Witness:
		f.ctl(fmt.Sprintf("add --witness %s=%s --remove %s", id, f.settings(id).Addr, old))
	default:
		f.ctl(fmt.Sprintf("add %s=%s --remove %s", id, f.settings(id).Addr, old))
	}
	f.wipe(old)
}

func (f *fleet) replaceAll() {
	f.replace("n1", "n4")
	f.replace("n2", "n5")
	f.replace("n3", "n6")
}

// keepOneSeed replaces all seeds but n3, and leaves the lists of seeds as they are.
func (f *fleet) keepOneSeed() {
	f.replace("n1", "n4")
	f.replace("n2", "n5")
}

func (f *fleet) replaceWithWitness(old, id raft.PeerID) {
	f.settings(id).Witness = true
	f.replace(old, id)
}

// loseLeaderBesideWitness loses the disk of n1 while n2 is down, so that only the witness has the newest writes.
func (f *fleet) loseLeaderBesideWitness() {
	f.wipe("n1")
	f.start("n2", "n1")
}

func (f *fleet) remove(paths ...string) {
	for _, path := range paths {
		matches, err := filepath.Glob(filepath.Join(f.top, path))
		require.NoError(f, err)
		require.NotEmpty(f, matches, path)
		for _, match := range matches {
			require.NoError(f, os.RemoveAll(match))
		}
	}
}

func (f *fleet) rename(from, to string) {
	require.NoError(f, os.Rename(filepath.Join(f.top, from), filepath.Join(f.top, to)))
}

// linkStores puts the log and the snapshots of an empty machine outside its data directory.
func (f *fleet) linkStores(id raft.PeerID) {
	require.NoError(f, os.MkdirAll(f.dir(id), 0o700))
	for _, store := range []string{"log", "snapshot"} {
		require.NoError(f, os.Mkdir(filepath.Join(f.disk(id), store), 0o700))
		require.NoError(f, os.Symlink(filepath.Join(f.disk(id), store), filepath.Join(f.dir(id), store)))
	}
}

// importWithLinkedStores replaces the group with one whose members have the links of [fleet.linkStores].
func (f *fleet) importWithLinkedStores() {
	f.wipe(f.ids()...)
	for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
		f.linkStores(id)
	}
	f.importOldest("n1", "n2", "n3")
	f.check()
}

// importOldest creates a new group on empty machines.
func (f *fleet) importOldest(ids ...raft.PeerID) {
	voters := ""
	for _, id := range ids {
		voters += fmt.Sprintf(" --voter %s=%[1]s:7000", id)
	}
	for _, id := range ids {
		require.NoError(f, os.MkdirAll(f.disk(id), 0o700))
		f.ctl(fmt.Sprintf("dir import ~/%s/data ~/oldest.backup --hold=false --id %[1]s%s", id, voters))
	}
	f.start(ids...)
	f.Want = maps.Clone(f.Oldest)
}

// beginWithExistingData starts a group of one with a filled state machine, and deletes the source of that data.
func (f *fleet) beginWithExistingData() {
	f.wipe(f.ids()...)
	f.configure(func(s *settings) { s.Peers, s.FirstIndex = peersOf("n1"), 2 })
	first := f.settings("n1")
	first.Existing, first.Bootstrap = []string{"existing"}, node.BootstrapIfEmpty
	f.Want["default"] = first.Existing
	f.start("n1")
	first.Existing, first.Bootstrap = nil, node.BootstrapNever
}

func (f *fleet) addEmptyN2AndN3() {
	f.start("n2", "n3")
	f.ctl("add n2=n2:7000 n3=n3:7000")
}

// writeAndDeleteSecret stores a record, backs it up, calls meanwhile, and deletes the record.
func (f *fleet) writeAndDeleteSecret(meanwhile func()) {
	f.apply("top-secret")
	f.write()
	f.backUp()
	meanwhile()
	f.apply("-top-secret")
	f.Erased = "top-secret"
	f.check()
}

func (f *fleet) erase(meanwhile func()) {
	f.writeAndDeleteSecret(meanwhile)
	f.configure(func(s *settings) { s.ArchiveAge = 10 * time.Minute })
	f.rollingRestart()
	time.Sleep(10 * time.Minute)
	f.configure(func(s *settings) { s.ArchiveAge = 0 })
	f.rollingRestart()
	f.backUp()
}

func (f *fleet) eraseByRestore() {
	f.ctl("backup ~/clean.backup")
	f.ctl("restore ~/clean.backup --replace --yes")
	f.backUp()
	time.Sleep(16 * time.Minute)
}

func (f *fleet) loseAllDisks() {
	groups := slices.Sorted(maps.Keys(f.Oldest))
	if f.Usual.Layer == onCluster {
		groups = nil
	}
	f.wipe(f.ids()...)
	f.found(groups, "n1", "n2", "n3")
	f.restoreOldest()
}

// bootstrapWithoutOldSeeds loses all disks after most seeds were replaced, and then follows the advice of the bootstrap's error.
func (f *fleet) bootstrapWithoutOldSeeds() {
	f.keepOneSeed()
	f.wipe(f.ids()...)
	f.start("n3", "n4", "n5")
	require.Contains(f, ctl(f.T, cli.ExitUnknown, "bootstrap", "--addr", "http://n3.invalid/raft"), "replace those that are gone")
	f.kill(f.ids()...)
	f.found(nil, "n3", "n4", "n5")
	f.restoreOldest()
}

// keepReplica lets the retired process n3 return with a replica of a group whose name has been used again. It returns that
// replica's group ID.
func (f *fleet) keepReplica() raft.GroupID {
	stored := slices.Collect(f.up["n3"].host.Stored())
	f.start("n4")
	f.check()
	f.kill("n3")
	f.ctl("drain n3 --retire --yes")
	f.deleteGroup("a")
	f.createGroup("a")
	f.start("n3")
	f.awaitKeptWarning(true)
	return stored[slices.IndexFunc(stored, func(g raft.GroupID) bool { return strings.HasPrefix(string(g), "a.") })]
}

func (f *fleet) awaitKeptWarning(want bool) {
	f.await(func(context.Context) error {
		if report := f.ctl("members"); strings.Contains(report, "keeps its replica") != want {
			return errors.New(report)
		}
		return nil
	})
}

func (f *fleet) deleteGroup(name string) {
	f.ctl("delete-group " + name + " --yes")
	delete(f.Want, name)
}

func (f *fleet) turnHostsIntoCluster() {
	f.configure(func(s *settings) { s.Layer = onCluster })
	for _, id := range f.ids() {
		f.kill(id)
		f.start(id)
	}
	f.ctl("bootstrap")
	f.ctl("adopt --yes")
}

// tryBackup runs a scratch group beside the real group, whose members lose their disks meanwhile.
func (f *fleet) tryBackup() {
	f.settings("scratch").Seeds = []string{"scratch:7000"}
	require.NoError(f, os.Mkdir(f.disk("scratch"), 0o700))
	f.ctl(fmt.Sprint("dir import ~/scratch/data ~/oldest.backup --id scratch --voter scratch=scratch:7000 --hold=", f.Kind == typedKind))
	f.startAside("scratch", func() {
		time.Sleep(10 * time.Second)
		f.loseEachDisk()
		f.kill("n2", "n3")
		f.wipe("n1")
		f.start("n1")
		time.Sleep(time.Minute)
		f.start("n2", "n3")
		f.check()
	})
	f.wipe("scratch")
}

// startAside runs a machine that is no part of the deployment, until meanwhile returns.
func (f *fleet) startAside(id raft.PeerID, meanwhile func()) {
	f.start(id)
	f.mu.Lock()
	p := f.up[id]
	delete(f.up, id)
	f.mu.Unlock()
	defer func() {
		require.NoError(f, p.stop(context.Background()))
		require.NoError(f, p.link.Close())
	}()
	meanwhile()
}

// keepVolumeOfLostGroup lets a seed come back with a volume from before the loss of all other disks.
func (f *fleet) keepVolumeOfLostGroup() {
	f.start("n0")
	f.check()
	time.Sleep(10 * time.Second) // n0 stores its group's random ID, which alone tells that group from the next
	if f.Usual.Layer == onCluster {
		f.ctl("drain n0 --yes")
		f.kill("n0")
	} else {
		f.leave("n0")
	}
	f.loseAllDisks()
	f.configure(func(s *settings) { s.Seeds = []string{"n0:7000", "n1:7000", "n2:7000"} })
	f.startAside("n0", f.loseEachDisk)
	f.wipe("n0")
	f.start("n0")
}

func (f *fleet) leave(id raft.PeerID) {
	f.await(f.up[id].pilot.Leave)
	f.kill(id)
}

var (
	untyped   = []machineKind{plainKind, durableKind}
	onlyTyped = []machineKind{typedKind}
)

var permissions = []permission{
	// ROUTINE_TASKS, MEMBERSHIP and EMBEDDING.
	{name: "delete all first members and leave Peers", layer: onNodes, isSample: true, use: (*fleet).replaceAll},
	{name: "delete all first members of a strict group", layer: onNodes, use: func(f *fleet) {
		f.configure(func(s *settings) { s.Strict = true })
		f.rollingRestart()
		f.replaceAll()
	}},
	{name: "leave Peers and bootstrap by default", layer: onNodes, use: func(f *fleet) {
		f.configure(func(s *settings) { s.Bootstrap = node.BootstrapDefault })
		f.keepOneSeed()
	}},
	{name: "drop Peers", layer: onNodes, use: func(f *fleet) {
		f.configure(func(s *settings) { s.Peers = nil })
		f.replace("n1", "n4")
		f.rollingRestart()
	}},
	{name: "reuse the address of a dead member", layer: onNodes, use: func(f *fleet) {
		f.wipe("n3")
		f.settings("n4").Addr = "n3:7000"
		f.replace("n3", "n4")
	}},
	{name: "add a removed member again", layer: onNodes, use: func(f *fleet) {
		f.ctl("remove n3 --yes")
		f.kill("n3")
		f.replace("n1", "n4")
		f.replace("n2", "n5")
		f.restoreOldest()
		f.write()
		f.start("n3")
		f.ctl("add n3=n3:7000")
	}},
	{name: "shrink to one member and delete it", layer: onNodes, use: func(f *fleet) {
		f.ctl("remove n2 n3 --yes")
		f.wipe("n2", "n3")
		f.write()
		f.replace("n1", "n4")
		f.addEmptyN2AndN3()
	}},

	// RUNBOOK, OPTIONS, DATABASE and the documentation of node.Options.
	{name: "return to an unmounted volume", layer: onNodes, isSample: true, use: func(f *fleet) {
		f.kill("n3")
		f.rename("n3", "volume")
		f.start("n3")
		f.check()
		f.kill("n2")
		f.write()
		f.kill("n3")
		f.rename("n3", "beneath")
		f.rename("volume", "n3")
		f.start("n3", "n2")
	}},
	{name: "delete the log and the snapshots for another store", layer: onNodes, use: func(f *fleet) {
		f.configure(func(s *settings) { s.RememberCommit = true })
		f.rollingRestart()
		f.configure(func(s *settings) { s.Bolt = true })
		for _, id := range f.ids() {
			f.kill(id)
			f.remove(string(id)+"/data/log", string(id)+"/data/snapshot")
			require.NoError(f, os.RemoveAll(f.database(id, "default")))
			f.start(id)
			f.check()
		}
	}},
	{name: "link the log and the snapshots", layer: onNodes, use: func(f *fleet) {
		f.importWithLinkedStores()
		f.kill("n1")
		f.remove("n1/snapshot/*")
		f.start("n1")
	}},
	{name: "empty members and leave their links", layer: onNodes, use: func(f *fleet) {
		f.importWithLinkedStores()
		for _, id := range f.ids() {
			f.kill(id)
			f.remove(string(id)+"/data", string(id)+"/log", string(id)+"/snapshot")
			require.NoError(f, os.RemoveAll(f.database(id, "default")))
			f.linkStores(id)
			f.start(id)
			f.check()
		}
	}},
	{name: "keep the stores in memory", layer: onNodes, kinds: []machineKind{plainKind, typedKind}, use: func(f *fleet) {
		f.configure(func(s *settings) { s.InMemory = true })
		f.loseEachDisk()
		f.restoreOldest()
		f.rollingRestart()
		f.check()
		// A restart of all members follows, so only a minority may stay in memory.
		f.configure(func(s *settings) { s.InMemory = false })
		f.settings("n3").InMemory = true
		f.rollingRestart()
	}},
	{name: "raise a version that was held", layer: onNodes, use: func(f *fleet) {
		f.configure(func(s *settings) { s.Version = 1 })
		f.rollingRestart()
		f.await(func(context.Context) error {
			if f.up["n1"].node.Status().Configuration.Version == 0 {
				return errors.New("the group's version has not risen")
			}
			return nil
		})
	}},
	{name: "delete the small files", layer: onNodes, use: func(f *fleet) {
		f.configure(func(s *settings) { s.RememberCommit = true })
		f.rollingRestart()
		f.kill(f.ids()...)
		f.remove("*/data/raft-stores", "*/data/commit-index")
		f.start("n1", "n2", "n3")
	}},
	{name: "keep one snapshot and take none regularly", layer: onNodes, use: func(f *fleet) {
		f.configure(func(s *settings) { s.Snapshot.Keep, s.Snapshot.Bytes = 1, -1 })
		f.rollingRestart()
		f.restoreOldest()
	}},
	{name: "empty the members that a recovery gave up", layer: onNodes, use: func(f *fleet) {
		f.check()
		time.Sleep(time.Second)
		f.kill(f.ids()...)
		f.ctl("dir recover ~/n1/data --yes")
		f.remove("n1/data/recover-*")
		f.wipe("n2", "n3")
		f.start("n1")
		f.addEmptyN2AndN3()
	}},

	// BACKUPS, ERASE_DATA and STATE_MACHINE.
	{name: "import and leave Peers", layer: onNodes, use: func(f *fleet) {
		f.wipe(f.ids()...)
		f.importOldest("n1", "n4", "n5")
	}},
	{name: "import and bootstrap by default", layer: onNodes, use: func(f *fleet) {
		f.wipe(f.ids()...)
		f.configure(func(s *settings) { s.Bootstrap = node.BootstrapDefault })
		f.importOldest("n1", "n2", "n3")
	}},
	{name: "import and bootstrap from other Peers", layer: onNodes, use: func(f *fleet) {
		f.wipe(f.ids()...)
		f.configure(func(s *settings) { s.Bootstrap = node.BootstrapIfEmpty })
		f.importOldest("n1", "n4", "n5")
	}},
	{name: "import beside the Peers of a sole member", layer: onNodes, use: func(f *fleet) {
		f.wipe(f.ids()...)
		f.configure(func(s *settings) { s.Peers, s.Bootstrap = peersOf("n1"), node.BootstrapDefault })
		f.importOldest("n1", "n2", "n3")
	}},
	{name: "import and lose a disk while the others are down", layer: onNodes, use: func(f *fleet) {
		f.wipe(f.ids()...)
		f.configure(func(s *settings) { s.Peers = peersOf("n1") })
		f.importOldest("n1", "n2", "n3")
		f.check()
		f.kill("n2", "n3")
		f.wipe("n1")
		f.start("n1")
		time.Sleep(time.Minute)
		f.start("n2", "n3")
	}},
	{name: "restore after the loss of all disks", layer: onNodes, use: (*fleet).loseAllDisks},
	{name: "restore a long history after the loss of all disks", layer: onNodes, use: func(f *fleet) {
		f.wipe(f.ids()...)
		f.configure(func(s *settings) { s.FirstIndex = 1 << 30 })
		f.found(nil, "n1", "n2", "n3")
		f.write()
		f.backUp()
		f.configure(func(s *settings) { s.FirstIndex = 0 })
		f.loseAllDisks()
		f.replaceWithWitness("n3", "w1")
	}},
	{name: "try a backup beside the group", layer: onNodes, use: (*fleet).tryBackup},
	{name: "erase a record", layer: onNodes, use: func(f *fleet) { f.erase(func() {}) }},
	{name: "erase a restored record beside a witness", layer: onNodes, use: func(f *fleet) {
		f.replaceWithWitness("n3", "w1")
		f.erase(f.restoreOldest)
	}},
	{name: "delete existing data and leave FirstIndex", layer: onNodes, kinds: untyped, use: func(f *fleet) {
		f.beginWithExistingData()
		f.restartAll()
		f.backUp()
		f.addEmptyN2AndN3()
	}},
	{name: "delete existing data and drop FirstIndex", layer: onNodes, isSample: true, kinds: untyped, use: func(f *fleet) {
		f.beginWithExistingData()
		f.backUp()
		f.configure(func(s *settings) { s.FirstIndex = 0 })
		f.addEmptyN2AndN3()
		f.rollingRestart()
	}},
	{name: "erase existing data", layer: onNodes, kinds: untyped, use: func(f *fleet) {
		f.beginWithExistingData()
		f.addEmptyN2AndN3()
		f.erase(func() { f.apply("-existing") })
		f.Erased = "existing"
	}},
	{name: "leave FirstIndex and import", layer: onNodes, kinds: untyped, use: func(f *fleet) {
		f.beginWithExistingData()
		f.backUp()
		f.wipe("n1")
		f.importOldest("n1", "n2", "n3")
	}},
	{name: "leave FirstIndex and lose all disks", layer: onNodes, kinds: untyped, use: func(f *fleet) {
		f.beginWithExistingData()
		f.backUp()
		f.loseAllDisks()
	}},

	// WITNESSES.
	{name: "replace a member with a witness", layer: onNodes, use: func(f *fleet) { f.replaceWithWitness("n3", "w1") }},
	{name: "replace a witness", layer: onNodes, use: func(f *fleet) {
		f.replaceWithWitness("n3", "w1")
		f.replaceWithWitness("w1", "w2")
		f.kill("n2")
		f.write()
		f.loseLeaderBesideWitness()
	}},
	{name: "remove a witness while a voter is down", layer: onNodes, use: func(f *fleet) {
		f.replaceWithWitness("n3", "w1")
		f.kill("n2")
		f.write()
		f.replace("w1", "n4")
		f.loseLeaderBesideWitness()
	}},
	{name: "remove a witness and a voter", layer: onNodes, use: func(f *fleet) {
		f.replaceWithWitness("n3", "w1")
		f.wipe("n2")
		f.write()
		f.ctl("remove n2 w1 --yes")
		f.wipe("w1")
		f.write()
		f.start("n2", "w1")
		f.ctl("add n2=n2:7000")
		f.ctl("add --witness w1=w1:7000")
	}},
	{name: "recover from a backup and a witness", layer: onNodes, use: func(f *fleet) {
		f.replaceWithWitness("n3", "w1")
		f.backUp()
		f.write()
		time.Sleep(time.Second)
		f.kill(f.ids()...)
		f.wipe("n1", "n2")
		require.NoError(f, os.Mkdir(f.disk("n4"), 0o700))
		f.ctl("dir recover ~/n4/data ~/w1/data --backup ~/oldest.backup --voter n4=n4:7000 --yes")
		f.wipe("w1")
		f.start("n4")
		f.addEmptyN2AndN3()
	}},

	// AUTOPILOT, TUTORIAL and KUBERNETES.
	{name: "keep one seed", layer: onPilots, use: (*fleet).keepOneSeed},
	{name: "recover a survivor whose seeds have founded a group", layer: onPilots, isSample: true, use: func(f *fleet) {
		f.keepOneSeed()
		f.check()
		time.Sleep(time.Second)
		f.wipe("n3", "n5")
		f.kill("n4")
		f.ctl("dir recover ~/n4/data --yes")
		f.start("n1", "n2", "n3")
		f.ctl("bootstrap")
		f.start("n4")
		time.Sleep(10 * time.Second)
		f.wipe("n1", "n2", "n3")
		f.start("n1", "n2", "n3")
	}},
	{name: "keep one seed and recover another member", layer: onPilots, use: func(f *fleet) {
		f.keepOneSeed()
		f.check()
		time.Sleep(time.Second)
		f.kill(f.ids()...)
		f.ctl("dir recover ~/n4/data --yes")
		f.wipe("n3", "n5")
		f.start("n4", "n3", "n5")
	}},
	{name: "replace the seeds", layer: onPilots, use: func(f *fleet) {
		f.keepOneSeed()
		f.configure(func(s *settings) { s.Seeds = []string{"n4:7000", "n5:7000", "n6:7000"} })
		f.replace("n3", "n6")
	}},
	{name: "delete the volume of a member that has left", layer: onPilots, use: func(f *fleet) {
		f.start("n4")
		f.check()
		f.leave("n1")
		f.wipe("n1")
		f.check()
		f.start("n1")
	}},
	{name: "come back with the volume", layer: onPilots, use: func(f *fleet) {
		f.start("n4")
		f.check()
		f.leave("n1")
		f.restoreOldest()
		f.replace("n2", "n5")
		f.check()
		f.start("n1")
	}},
	{name: "import", layer: onPilots, use: func(f *fleet) {
		f.wipe(f.ids()...)
		f.importOldest("n1", "n2", "n3")
	}},
	{name: "restore after the loss of all disks", layer: onPilots, use: (*fleet).loseAllDisks},
	{name: "replace the seeds after the loss of all disks", layer: onPilots, use: (*fleet).bootstrapWithoutOldSeeds},
	{name: "try a backup beside the group", layer: onPilots, use: (*fleet).tryBackup},
	{name: "empty a removed member", layer: onPilots, use: func(f *fleet) {
		f.replace("n3", "n4")
		f.start("n3")
	}},
	{name: "keep a volume of a lost group", layer: onPilots, use: (*fleet).keepVolumeOfLostGroup},
	{name: "drop Peers and give no seeds", layer: onNodes, use: func(f *fleet) {
		f.configure(func(s *settings) { s.Layer, s.Seeds = onPilots, nil })
		f.rollingRestart()
	}},
	{name: "drop Peers for the autopilot", layer: onNodes, use: func(f *fleet) {
		f.configure(func(s *settings) { s.Layer = onPilots })
		f.rollingRestart()
	}},

	// HOSTS.
	{name: "switch drained Hosts off", layer: onHosts, use: (*fleet).replaceAll},
	{name: "delete a group and reuse its name", layer: onHosts, use: func(f *fleet) {
		f.kill("n3")
		f.deleteGroup("a")
		f.createGroup("a", "n1", "n2")
		f.write()
		f.start("n3")
		f.ctl("replicate 3 --yes")
	}},
	{name: "delete a group and drain those that know it", layer: onHosts, use: func(f *fleet) {
		f.deleteGroup("b")
		f.start("n4", "n5", "n6")
		f.kill("n3")
		f.deleteGroup("a")
		f.ctl("drain n1 --yes")
		f.ctl("drain n2 --yes")
		f.wipe("n1", "n2")
		f.createGroup("a", "n4", "n5", "n6")
		f.createGroup("b", "n4", "n5", "n6")
		f.write()
		f.start("n3")
		f.ctl("rebalance --yes")
	}},
	{name: "erase a record", layer: onHosts, use: func(f *fleet) { f.erase(func() { f.replace("n3", "n4") }) }},
	{name: "remove a replica", layer: onHosts, use: func(f *fleet) {
		require.NoError(f, f.up["n3"].host.Remove(f.Context(), "a"))
		require.NoError(f, os.RemoveAll(f.database("n3", "a")))
		f.ctl("rebalance --yes")
	}},
	{name: "restore after the loss of all disks", layer: onHosts, use: (*fleet).loseAllDisks},
	{name: "move a group into Hosts", layer: onNodes, use: func(f *fleet) {
		f.Usual.Layer = onHosts
		for i, id := range []raft.PeerID{"n4", "n5", "n6"} {
			old := raft.PeerID(fmt.Sprint("n", i+1))
			f.start(id)
			_, err := f.startReplica(id, f.up[id].host, node.Options{Group: "default"})
			require.NoError(f, err)
			f.ctl(fmt.Sprintf("add %s=%[1]s:7000 --remove %s --addr http://%[2]s.invalid/raft", id, old))
			f.wipe(old)
		}
	}},
	{name: "turn Hosts into a cluster", layer: onHosts, kinds: onlyTyped, use: (*fleet).turnHostsIntoCluster},
	{name: "turn Hosts into a cluster and lose all disks", layer: onHosts, kinds: onlyTyped, use: func(f *fleet) {
		f.turnHostsIntoCluster()
		f.loseAllDisks()
	}},

	// The pages about a cluster, and the README of the example keyspace.
	{name: "keep one seed", layer: onCluster, isSample: true, use: (*fleet).keepOneSeed},
	{name: "retire all first processes", layer: onCluster, use: func(f *fleet) {
		f.keepOneSeed()
		f.configure(func(s *settings) { s.Seeds = []string{"n4:7000", "n5:7000", "n6:7000"} })
		f.replace("n3", "n6")
	}},
	{name: "reuse the id and the address of retired processes", layer: onCluster, use: func(f *fleet) {
		f.replace("n1", "n4")
		f.replace("n2", "n1")
		f.settings("n5").Addr = "n2:7000"
		f.replace("n3", "n5")
	}},
	{name: "delete a group while a process is down", layer: onCluster, use: func(f *fleet) {
		f.kill("n3")
		f.deleteGroup("a")
		f.start("n3")
	}},
	{name: "come back with the volume", layer: onCluster, use: func(f *fleet) {
		f.start("n4")
		f.ctl("drain n3 --yes")
		f.kill("n3")
		f.deleteGroup("a")
		f.createGroup("a")
		time.Sleep(2 * time.Minute)
		f.start("n3")
	}},
	{name: "keep a volume of a lost group", layer: onCluster, use: (*fleet).keepVolumeOfLostGroup},
	{name: "move the directory group away", layer: onCluster, use: func(f *fleet) {
		f.deleteGroup("a")
		f.check()
		f.kill(f.ids()...)
		f.remove("*/data/directory")
		f.start("n1", "n2", "n3")
		f.ctl("bootstrap")
	}},
	{name: "replace the seeds after the loss of all disks", layer: onCluster, use: (*fleet).bootstrapWithoutOldSeeds},
	{name: "replace the seeds and move the directory group away", layer: onCluster, use: func(f *fleet) {
		f.keepOneSeed()
		f.check()
		f.kill(f.ids()...)
		f.remove("*/data/directory")
		f.configure(func(s *settings) { s.Seeds = []string{"n3:7000", "n4:7000", "n5:7000"} })
		f.start("n3", "n4", "n5")
		f.ctl("bootstrap")
	}},
	{name: "empty a process that keeps a replica", layer: onCluster, use: func(f *fleet) {
		f.keepReplica()
		f.wipe("n3")
		f.start("n3")
	}},
	{name: "discard a kept replica", layer: onCluster, use: func(f *fleet) {
		kept := f.keepReplica()
		require.NoError(f, f.up["n3"].host.Remove(f.Context(), kept))
		f.awaitKeptWarning(false)
	}},
	{name: "delete a restored copy", layer: onCluster, use: func(f *fleet) {
		f.ctl("restore ~/oldest.backup --from shop/a --group a-old --hold --yes")
		f.ctl("delete-group a-old --discard-events --yes")
	}},
	{name: "empty the processes that a recovery gave up", layer: onCluster, use: func(f *fleet) {
		time.Sleep(time.Second)
		f.kill(f.ids()...)
		f.ctl("dir recover ~/n1/data --yes")
		f.ctl("dir recover ~/n1/data/directory --yes")
		f.wipe("n2", "n3")
		f.start("n1", "n4", "n5")
		f.ctl("drain n2 --retire --yes")
		f.ctl("drain n3 --retire --yes")
	}},
	{name: "restore after the loss of all disks", layer: onCluster, use: (*fleet).loseAllDisks},
	{name: "erase a record", layer: onCluster, use: func(f *fleet) {
		f.erase(func() {
			f.start("n4")
			f.ctl("drain n3 --yes")
		})
	}},
	{name: "erase a record by a restore beside a retired process", layer: onCluster, use: func(f *fleet) {
		f.writeAndDeleteSecret(func() {
			f.start("n4")
			f.ctl("drain n3 --retire --yes")
		})
		f.eraseByRestore()
	}},
	{name: "erase a record by a restore while a drained process is off", layer: onCluster, use: func(f *fleet) {
		f.writeAndDeleteSecret(func() {
			f.start("n4")
			f.ctl("drain n3 --yes")
		})
		f.kill("n3")
		time.Sleep(2 * time.Minute)
		f.eraseByRestore()
		f.start("n3")
		time.Sleep(16 * time.Minute)
	}},
	{name: "delete the groups of an import", layer: onCluster, use: func(f *fleet) {
		f.ctl("restore ~/oldest.backup --from shop/a --group import --hold --yes")
		f.await(func(ctx context.Context) error { return f.up["n1"].cluster.Group("b").AdvanceIndex(ctx, 1<<30) })
		f.ctl("delete-group import --discard-events --yes")
	}},
	{name: "erase a record by a restore", layer: onCluster, use: func(f *fleet) {
		f.writeAndDeleteSecret(func() {
			f.start("n4")
			f.ctl("drain n3 --yes")
		})
		f.eraseByRestore()
	}},
}
