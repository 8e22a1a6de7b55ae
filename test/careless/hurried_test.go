package careless

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"

	"github.com/jraft-go/jraft/test/internal/table"
)

// This file has the mistakes of a hurried author of a typed program or a service.

var (
	saysRefused  = regexp.MustCompile(`insufficient funds`)
	saysPanicked = regexp.MustCompile(`panic`)
	saysPassword = regexp.MustCompile(`APP_PASSWORD`)
	saysHold     = regexp.MustCompile(`--hold .*--hold=false`)
)

// place is [machine.write] for a typed program.
func (m *machine) place(then sequel) (c *table.Write, err error) {
	c = m.writes.Add(m.name)
	err = m.call(patience, "an order", func(ctx context.Context, p program) error {
		return p.(bookkeeper).place(ctx, order{c.Mark, then})
	})
	m.record(c, err)
	return c, err
}

func (m *machine) mustPlace(then sequel) {
	m.mustSucceed(func() error {
		_, err := m.place(then)
		return err
	})
}

// failingCommand lets a command fail on each machine, after it has changed the state. No machine may keep that change, or stop.
func failingCommand(w *world, then sequel, cause *regexp.Regexp) {
	d := w.production()
	for _, m := range d.machines {
		c, err := m.place(then)
		if err == nil {
			w.Raise(wrong, "%v acknowledges a command that has failed", m)
		}
		m.mustExplain(err, cause)
		c.MustBeGone = true
		d.mustServe()
	}
	kill(d.machines...)
	start(restart, d.machines...)
	d.mustServe()
}

// loneService starts one process without any settings, as on a developer's machine, and writes to it.
func loneService(w *world) *machine {
	w.transport = noTransport
	m := w.deploy("lone").machines[0]
	start(alone, m)
	m.mustServe()
	return m
}

// forwardedAdmin publishes the HTTP port of a lone process through a forwarder, whose clients look local.
func forwardedAdmin(w *world) {
	m := loneService(w)
	for _, path := range []string{"/backup", "/debug/pprof/heap", "/restore"} {
		err := m.call(patience, path, func(ctx context.Context, p program) error {
			_, err := p.(*serviceProgram).request(ctx, http.MethodPost, "/raft"+path, nil)
			return err
		})
		if err == nil {
			w.Raise(leaked, "a client of the forwarder gets /raft%s", path)
		}
		m.mustExplain(err, saysPassword)
	}
	m.mustServe()
}

// raftctlVariable names that program for the process of a cell.
const raftctlVariable = "JRAFT_TEST_RAFTCTL"

// copyOfBackup imports a backup to look at it, on a machine that has inherited the real seeds. The backup has a payment
// that the real group has canceled since.
func copyOfBackup(w *world) {
	d := w.production()
	n1, file := d.machines[0], filepath.Join(w.root, "backup")
	n1.mustPlace(planPayment)
	w.must(n1.call(patience, "a backup", func(ctx context.Context, p program) error {
		backup, err := p.backup(ctx)
		if err == nil {
			err = os.WriteFile(file, backup, 0o600)
		}
		return err
	}))
	c := w.deploy("copy")
	c.inherited = d
	w.writes.Fork(d.name, c.name)
	n1.mustPlace(cancelPayment)

	m := c.addMachine()
	load := func(flags ...string) error {
		args := []string{"dir", "import", m.dir, file, "--id", string(m.id), "--voter", string(m.id) + "=" + m.addr}
		if out, err := exec.Command(os.Getenv(raftctlVariable), append(args, flags...)...).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}
	if err := load(); err != nil {
		m.mustExplain(err, saysHold)
		w.must(load("--hold"))
	}
	start(restart, m)
	n1.mustPlace(planPayment)
	time.Sleep(2 * paymentDelay)
	c.mustServe()
	d.mustServe()
	if d.payments.Load() == 0 {
		w.Raise(table.Unplayable, "not even the real group pays")
	}
	if c.payments.Load() > 0 {
		w.Raise(acted, "the copy has made a payment that the real group has canceled")
	}

	// After a power cut, n1 is back first, with a new disk. Its seeds are down, and it must not join the copy instead.
	kill(d.machines...)
	unmount(n1)
	start(restart, n1)
	time.Sleep(time.Minute)
	mayServe(saysNoData, n1)
}
