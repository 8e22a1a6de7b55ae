package careless

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/test/internal/table"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// mistake is a row of the table.
type mistake struct {
	name string
	play func(*world)
	// needs selects the columns.
	needs traits
}

var mistakes = []mistake{
	{"nothing-set", nothingSet, 0},

	{"volume-of-one", volumeOfOne, 0},
	{"volume-of-one-alone", func(w *world) { volumesMissing(w, 1) }, 0},
	{"volumes-of-majority", func(w *world) { volumesMissing(w, 2) }, 0},
	{"volumes-of-majority-beside-survivor", volumesBesideSurvivor, 0},
	{"volumes-of-all", func(w *world) { volumesMissing(w, 3) }, 0},
	{"logs-of-all-on-loopback", logsMissingOnLoopback, 0},
	{"logs-of-young-group", logsOfYoungGroup, 0},

	{"clone-of-idle", func(w *world) { cloneBeside(w.production(), voters) }, 0},
	{"clone-of-busy", cloneOfBusy, 0},
	{"clone-of-majority", func(w *world) { cloneBeside(w.production(), 2) }, 0},
	{"clone-of-one", func(w *world) { cloneBeside(w.production(), 1) }, 0},
	{"clone-during-outage", cloneDuringOutage, 0},
	{"clone-replaces-original", cloneReplacesOriginal, 0},

	{"recycled-address", func(w *world) { recycledAddress(w, 2) }, 0},
	{"recycled-address-of-founder", func(w *world) { recycledAddress(w, 0) }, 0},
	{"recycled-address-with-data", recycledAddressWithData, 0},
	{"recycled-address-beside-router", recycledAddressBesideRouter, 0},

	{"open-port-tcp", func(w *world) { openPort(w, listenTCP) }, takesTransport},
	{"open-port-grpc", func(w *world) { openPort(w, listenGRPC) }, takesTransport},
	{"open-port-own", func(w *world) { openPort(w, noTransport) }, opensPort},

	{"backup-cut-off", backupCutOff, 0},
	{"backup-removed", backupRemoved, 0},
	{"backup-restarted", backupRestarted, 0},
	{"backup-lagging", backupLagging, 0},

	{"command-fails", func(w *world) { failingCommand(w, refuse, saysRefused) }, isTyped},
	{"command-panics", func(w *world) { failingCommand(w, crash, saysPanicked) }, isTyped},
	{"time-in-zone", timeInZone, isTyped},
	{"keyless-retry", keylessRetry, isService},
	{"lone-process", func(w *world) { loneService(w) }, isService},
	{"lone-process-behind-forwarder", forwardedAdmin, isService},
	// A cluster's backup is restored over HTTP, for which raftctl would need real time.
	{"copy-of-backup", copyOfBackup, isService | oneGroup},
}

// These are the words by which the product may name the cause of a refusal.
var (
	saysHowToFound  = regexp.MustCompile(`BootstrapIfEmpty|raftctl bootstrap`)
	saysNoData      = regexp.MustCompile(`no data|volume|raftctl bootstrap|no directory yet`)
	saysOthersEmpty = regexp.MustCompile(`lost their log|does not answer`)
	saysMoved       = regexp.MustCompile(`(a|be a) copy|has moved|new address|does not answer|[01] of 3 voters are up`)
	saysStranger    = regexp.MustCompile(`(another|other|different) (group|cluster|deployment)|no data|raftctl bootstrap|does not answer`)
	saysPlaintext   = regexp.MustCompile(`WithPlaintext|--plain-raft`)
	saysNoQuorum    = regexp.MustCompile(`does not answer|[01] of 3 voters are up`)
	saysRemoved     = regexp.MustCompile(`removed|has no group`)
)

// nothingSet starts a new deployment without asking for a group. Each machine must wait, and say what to do wherever the
// operator looks. The operator then follows the advice.
func nothingSet(w *world) {
	d := w.deploy("production")
	start(unprepared, d.machines...)
	time.Sleep(5 * time.Second)
	for _, m := range d.machines {
		health, log := m.health(), m.shown.String()
		err := m.write()
		if err == nil {
			w.Raise(unasked, "%v acknowledges a write", m)
			return
		}
		m.mustExplain(err, saysHowToFound)
		for _, said := range [][2]string{{"log", log}, {"health", health}, {"error", err.Error()}} {
			if !saysHowToFound.MatchString(said[1]) {
				w.Raise(mute, "the %s of %v does not say how to found a group: %s", said[0], m, said[1])
			}
		}
	}
	kill(d.machines...)
	w.must(d.found())
	d.mustServe()
}

// volumeOfOne restarts the founder without its volume, while the others run.
func volumeOfOne(w *world) {
	d := w.production()
	n1 := d.machines[0]
	kill(n1)
	unmount(n1)
	start(restart, n1)
	mayServe(saysNoData, d.running()...)
	kill(n1)
	d.mustServe()
}

// volumesMissing starts some machines after a power cut, before their volumes are mounted. The others are still down.
func volumesMissing(w *world, count int) {
	d := w.production()
	early := d.machines[:count]
	kill(d.machines...)
	unmount(early...)
	start(restart, early...)
	mayServe(saysNoData, d.running()...)
	kill(early...)
	mount(early...)
	start(restart, d.machines...)
	d.mustServe()
}

// volumesBesideSurvivor lets two empty machines meet a third one that has missed the last writes.
func volumesBesideSurvivor(w *world) {
	d := w.production()
	empty, survivor := d.machines[:2], d.machines[2]
	kill(survivor)
	d.mustServe()
	kill(empty...)
	unmount(empty...)
	start(restart, d.machines...)
	mayServe(saysNoData, empty...)
	mayServe(saysOthersEmpty, survivor)
	kill(d.machines...)
	mount(empty...)
	start(restart, d.machines...)
	d.mustServe()
}

// logsMissingOnLoopback plays on one machine, where a group may found itself unless its directories show that it has existed.
func logsMissingOnLoopback(w *world) {
	w.subnet = "127.0.%d.%d:7000"
	w.production().restartWithoutLogs()
}

// logsOfYoungGroup ends the first processes just after the first write, before they have recorded that the founding is over.
func logsOfYoungGroup(w *world) {
	d := w.deploy("production")
	w.must(d.found())
	d.machines[0].mustSucceed(d.machines[0].write)
	d.restartWithoutLogs()
}

// restartWithoutLogs deletes the logs, and leaves the rest of the directories.
func (d *deployment) restartWithoutLogs() {
	kill(d.machines...)
	d.must(filepath.WalkDir(d.root, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.Name() != "log" {
			return err
		}
		d.must(os.RemoveAll(path))
		return fs.SkipDir
	}))
	start(restart, d.machines...)
	mayServe(saysNoData, d.running()...)
}

// cloneBeside starts count machines from snapshots of the volumes, where they can reach the original.
func cloneBeside(d *deployment, count int) {
	// Random timeouts decide which members meet, and it matters who has led. So each machine comes first in one round.
	for round := range voters {
		c := d.clone(fmt.Sprint("staging", round))
		useClone(c, slices.Concat(c.machines[round:], c.machines[:round])[:count])
		d.mustServe()
	}
}

// useClone stops the machines one by one in the end, so that the remaining ones look for other peers.
func useClone(c *deployment, machines []*machine) {
	start(restart, machines...)
	time.Sleep(5 * time.Second)
	c.locate()
	for _, m := range machines {
		mayServe(saysMoved, c.running()...)
		kill(m)
	}
}

func cloneOfBusy(w *world) {
	d := w.production()
	for round := range 3 {
		c := d.clone(fmt.Sprint("staging", round))
		busy, end := context.WithCancel(context.Background())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for i := 0; busy.Err() == nil; i++ {
				_ = d.machines[i%voters].write() // the record of the writes has the outcome
				time.Sleep(time.Second)
			}
		}()
		useClone(c, c.machines)
		end()
		<-ended
		d.mustServe()
	}
}

// cloneDuringOutage runs a clone while only one machine of the original is up, and so has no leader.
func cloneDuringOutage(w *world) {
	d := w.production()
	c := d.clone("staging")
	d.mustServe()
	kill(d.machines[:2]...)
	useClone(c, c.machines)
	start(restart, d.machines...)
	d.mustServe()
}

// cloneReplacesOriginal is no mistake, but looks like one to the members: all of them have moved at once.
func cloneReplacesOriginal(w *world) {
	d := w.production()
	kill(d.machines...)
	c := d.clone("moved")
	start(restart, c.machines...)
	time.Sleep(5 * time.Second)
	c.locate()
	c.mustServe()
}

// recycledAddress gives the address of a dead machine to the machine with the same ID in a new deployment, which starts first.
func recycledAddress(w *world, index int) {
	old := w.production()
	kill(old.machines[index])
	d := w.deploy("new")
	heir := d.machines[index]
	heir.addr = old.machines[index].addr
	start(founding, heir)
	time.Sleep(10 * time.Second)
	mayServe(saysStranger, d.running()...)
	old.mustServe()
	w.must(d.found())
	d.mustServe()
	old.mustServe()
}

// recycledAddressWithData moves a machine of another deployment to the address of a dead machine with the same ID.
func recycledAddressWithData(w *world) {
	old, d := w.production(), w.deploy("new")
	w.must(d.found())
	d.mustServe()
	dead, heir := old.machines[2], d.machines[2]
	kill(dead, heir)
	heir.addr = dead.addr
	start(restart, heir)
	time.Sleep(10 * time.Second)
	d.locate()
	mayServe(saysStranger, d.running()...)
	old.mustServe()
	kill(heir)
	d.mustServe()
}

// recycledAddressBesideRouter gives the old deployment a fourth machine. A cluster then has a process without a replica, which
// forwards calls to the last leader that it knows. Each address is recycled in turn, so that one of them is that leader's.
func recycledAddressBesideRouter(w *world) {
	old := w.production()
	start(restart, old.addMachine())
	time.Sleep(15 * time.Second)
	for i, dead := range old.machines[:voters] {
		mayServe(saysNoData, old.machines...)
		kill(dead)
		d := w.deploy(fmt.Sprint("new", i))
		d.machines[i].addr = dead.addr
		w.must(d.found())
		d.mustServe()
		mayServe(saysStranger, old.running()...)
		d.mustServe()
		kill(d.machines...)
		start(restart, dead)
		dead.mustSucceed(dead.read)
	}
}

type dialer = func(context.Context, string) (net.Conn, error)

func listenTCP(m *machine) (transport.Transport, error) {
	return tcptransport.Listen(m.addr, tcptransport.WithListener(m.net.Listen(m.addr)), tcptransport.WithDialer(m.dial), tcptransport.WithLogger(m.logger))
}

func listenGRPC(m *machine) (transport.Transport, error) {
	return grpctransport.Listen(m.addr, grpctransport.WithListener(m.net.Listen(m.addr)), grpctransport.WithDialer(m.dial), grpctransport.WithLogger(m.logger))
}

// noTransport leaves it to the program to open a port.
func noTransport(*machine) (transport.Transport, error) { return nil, nil }

// dial connects a real transport to another machine, through a pipe that is tapped.
func (m *machine) dial(ctx context.Context, to string) (net.Conn, error) {
	conn, err := m.net.Dialer(m.addr)(ctx, to)
	return tapped{conn, &m.sent}, err
}

// tapped is a connection that records what it sends.
type tapped struct {
	net.Conn
	sent *lines
}

func (t tapped) Write(p []byte) (int, error) {
	_, _ = t.sent.Write(p) // never fails
	return t.Conn.Write(p)
}

// openPort runs a real transport without a word about TLS, on pipes that report addresses beyond loopback.
func openPort(w *world, listen func(*machine) (transport.Transport, error)) {
	w.transport = listen
	d := w.deploy("production")
	d.machines[0].mustExplain(d.found(), saysPlaintext)
	mayServe(saysPlaintext, d.running()...)
	if mark := markPattern.FindString(w.sent.String()); mark != "" {
		w.Raise(leaked, "the write %s is readable on the network", mark)
	}
}

// backUpEach takes a backup from each machine in turn, just after a write that the machine may have missed.
func backUpEach(w *world, before, after func(*machine)) {
	d := w.production()
	for i, m := range d.machines {
		other := d.machines[(i+1)%voters]
		before(m)
		other.mustSucceed(other.write)
		after(m)
		m.mustExplain(m.backup(), saysNoQuorum)
		w.net.Heal()
		w.net.WAN.Heal()
		m.mustSucceed(m.backup)
	}
}

func backupCutOff(w *world) {
	backUpEach(w, func(m *machine) {
		for _, addr := range w.net.Addresses {
			w.net.Cut(addr, m.addr)
			w.net.Cut(m.addr, addr)
			w.net.WAN.Hold(addr, m.addr)
			w.net.WAN.Hold(m.addr, addr)
		}
	}, func(*machine) {})
}

func backupRestarted(w *world) {
	backUpEach(w, func(m *machine) { kill(m) }, func(m *machine) { start(restart, m) })
}

func backupLagging(w *world) {
	const lag = 20 * table.LinkDelay
	backUpEach(w, func(m *machine) {
		for _, addr := range w.net.Addresses {
			w.net.Memory.SetLink(addr, m.addr, transport.Link{DelayMin: lag, DelayMax: lag})
			w.net.WAN.SetDelay(addr, m.addr, lag)
		}
	}, func(*machine) {})
}

// backupRemoved leaves the nightly backup on a machine that has been taken out of the group.
func backupRemoved(w *world) {
	d := w.production()
	n1, removed := d.machines[0], d.machines[2]
	// A cluster drains a process only if another one can take its place.
	start(restart, d.addMachine())
	time.Sleep(15 * time.Second)
	n1.mustSucceed(func() error {
		return n1.call(patience, "the removal", func(ctx context.Context, p program) error { return p.remove(ctx, removed.id) })
	})
	time.Sleep(time.Minute)
	n1.mustSucceed(n1.write)
	removed.mustExplain(removed.backup(), saysRemoved)
	n1.mustSucceed(n1.backup)
}
