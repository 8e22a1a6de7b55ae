//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	store "github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport/pki"
)

// drills are the faults, by the sections of the guide that end them.
var drills = map[string]func(*drill){
	"The first start":               firstStart,
	"Replace a machine":             lostMachine,
	"A log is corrupt":              corruptLog,
	"A volume is lost":              lostVolume,
	"The quorum is lost":            lostQuorum,
	"The disks are full":            fullDisks,
	"The certificates have expired": expiredCertificates,

	"Restore after the loss of all disks": lostDisks,
	"Restore as a new group":              importedGroup,
	"A lost majority has started again":   returnedMajority,

	"A command has deleted too much": deletedTooMuch,
	"Copy lost records back":         copiedBack,

	"A member belongs to another group":                importedMember,
	"The first member has bootstrapped a second group": secondFounding,
	"All addresses have changed":                       newAddresses,

	"Replace Hosts":                replacedHosts,
	"Change the address of a Host": readdressedHost,
	"Deleting a group":             deletedGroup,
}

func firstStart(d *drill) {
	g := newProcesses(d)
	d.steps = map[string]func(){
		"Start n1 with BootstrapIfEmpty, and n2 and n3 without.": func() {
			g.flags = []string{"--bootstrap=true"}
			g.start("n1")
			g.flags = []string{"--bootstrap=false"}
			g.start("n2", "n3")
		},
		"Restart n1 without BootstrapIfEmpty.": func() {
			g.put("n2", "color", "red")
			g.members["n1"].Stop()
			g.start("n1")
		},
	}
	d.follow()
	g.has("n1", "color", "red")
}

func lostMachine(d *drill) {
	g := newProcesses(d)
	g.start("n1", "n2", "n3")
	g.put("n1", "color", "red")
	g.kill("n3")
	g.lose("n3")

	d.steps = map[string]func(){
		"Start n4 on another machine, with an empty directory.": func() { g.start("n4") },
		"In RAFTCTL_ADDR, replace n3 with n4.":                  func() { g.ask("n1", "n2", "n4") },
	}
	d.follow()
	g.has("n4", "color", "red")
}

func corruptLog(d *drill) {
	g := newProcesses(d)
	g.start("n1", "n2", "n3")
	g.put("n3", "damaged", "red")
	g.awaitCopy("n3") // damage in the log's last write would look like an interrupted write
	g.put("n3", "color", "green")
	g.has("n3", "color", "green")
	g.awaitCopy("n3")
	g.kill("n3")
	flip(d.T, filepath.Join(g.data("n3"), "log", "*.seg"), `"damaged"`)
	g.spawn("n3")
	g.says("n3", "corrupt data")

	// The directory must stay, like a mount point.
	found := filepath.Join(g.data("n3"), "lost+found")
	require.NoError(d, os.Mkdir(found, 0o700))
	d.steps = map[string]func(){
		"Start n3.": func() {
			require.DirExists(d, found)
			g.start("n3")
		},
	}
	d.follow()
	g.has("n3", "color", "green")
}

func lostVolume(d *drill) {
	g := newProcesses(d)
	g.start("n1", "n2", "n3")
	g.put("n1", "color", "red")
	g.kill("n3")
	g.lose("n3")

	d.steps = map[string]func(){
		"Start n3 with the new, empty volume.": func() { g.start("n3") },
	}
	d.follow()
	g.has("n3", "color", "red")
	g.kill("n1") // n3 counts again
	g.put("n3", "color", "green")
}

func lostQuorum(d *drill) {
	g := newProcesses(d)
	g.start("n1", "n2", "n3")
	g.put("n1", "color", "red")
	g.awaitCopy("n1")
	g.kill("n2", "n3")
	g.lose("n2", "n3")

	d.steps = map[string]func(){
		"Make sure that n2 and n3 stay stopped, and stop n1.": func() { g.kill("n1") },
		"Start n1. Start n4 and n5 with empty directories.":   func() { g.start("n1", "n4", "n5") },
		"In RAFTCTL_ADDR, replace n2 and n3 with n4 and n5.":  func() { g.ask("n1", "n4", "n5") },
	}
	d.follow()
	g.has("n5", "color", "red")
	g.put("n5", "color", "green")
}

// fullDisks leaves no space on two of three disks. Their members are in this process, because
// their disks are in memory: nobody may fill that of the machine.
func fullDisks(d *drill) {
	disks := map[raft.PeerID]*vfs.Mem{}
	g := newGroupWith(d.T, func(o *node.Options) {
		if o.ID > "n2" {
			return // there is space
		}
		disk := vfs.NewMem(rand.New(rand.NewPCG(1, 1)))
		log, err := logmanager.StartSegments(disk, "log", logmanager.SegmentOptions{Peer: o.ID})
		require.NoError(d, err)
		snapshots, err := store.Open(disk, "snapshot", store.Options{Group: "default", Peer: o.ID})
		require.NoError(d, err)
		d.Cleanup(func() { require.NoError(d, errors.Join(log.Close(), snapshots.Close())) })
		disks[o.ID], o.Store, o.Snapshots = disk, log, snapshots
	}, "n1", "n2", "n3")
	g.apply("n1", "first")
	for _, disk := range disks {
		disk.SetSpace(0)
	}
	accepted := len("first")
	command := bytes.Repeat([]byte("x"), 50<<10)
	require.Eventually(d, func() bool {
		ctx, cancel := context.WithTimeout(d.Context(), 10*time.Second)
		defer cancel()
		_, err := g.nodes["n1"].Apply(ctx, command)
		if err == nil {
			accepted += len(command)
		}
		full := g.nodes["n1"].Status().DiskFull && g.nodes["n2"].Status().DiskFull
		return full && errors.Is(err, raft.ErrDiskFull)
	}, patience, time.Millisecond)

	ask := func(ids ...raft.PeerID) {
		d.asked = func() (addrs []string) {
			for _, id := range ids {
				addrs = append(addrs, g.urls[id])
			}
			return addrs
		}
	}
	ask("n1", "n2", "n3")
	for i := range 5 {
		d.real = append(d.real, fmt.Sprintf("10.0.0.%d:", i+1), fmt.Sprintf("n%d:", i+1))
	}
	d.steps = map[string]func(){
		"Start n4 and n5 with larger disks and empty directories.": func() {
			g.start("n4")
			g.start("n5")
		},
		"In RAFTCTL_ADDR, replace n1 and n2 with n4 and n5.": func() { ask("n3", "n4", "n5") },
	}
	d.follow()
	g.apply("n3", "last")
	require.Len(d, g.state("n3"), accepted+len("last"))
}

// expiredCertificates starts members again, whose certificates have expired a minute ago.
func expiredCertificates(d *drill) {
	g := newProcesses(d)
	g.secure = true
	authority, err := pki.CreateAuthority(filepath.Join(g.dir, "authority.pem"))
	require.NoError(d, err)
	issueFor := func(lifetime time.Duration) {
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			_, err := authority.Issue(filepath.Join(g.dir, "tls", string(id)),
				pki.Names{Cluster: "kv", IDs: []raft.PeerID{id}, Hosts: []string{"127.0.0.1"}}, lifetime)
			require.NoError(d, err)
		}
	}
	issueFor(time.Hour)
	g.start("n1", "n2", "n3")
	g.put("n1", "color", "red")
	g.kill("n1", "n2", "n3")
	issueFor(-time.Minute)
	g.start("n1", "n2", "n3")

	d.steps = map[string]func(){
		"Copy the files to the members. They need no restart.": func() {}, // raftctl wrote them there
	}
	d.follow()
	g.has("n3", "color", "red")
}
