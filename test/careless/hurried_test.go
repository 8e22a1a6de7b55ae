package careless

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/test/internal/table"
)

// This file has the mistakes of a hurried author of a typed program or a service.

var (
	saysRefused  = regexp.MustCompile(`insufficient funds`)
	saysPanicked = regexp.MustCompile(`panic`)
	saysZone     = regexp.MustCompile(`Due.*UTC`)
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

// timeInZone does calendar arithmetic on a time that one machine has loaded from a snapshot, which keeps no zone.
func timeInZone(w *world) {
	d := w.production()
	n1, restarted := d.machines[0], d.machines[2]
	if c, err := n1.place(subscribeInBerlin); err != nil {
		n1.mustExplain(err, saysZone)
		c.MustBeGone = true
	}
	restarted.mustSucceed(restarted.backup) // a backup takes a snapshot
	kill(restarted)
	start(restart, restarted)
	n1.mustPlace(renew)
	d.mustServe()
	dues := map[time.Time]*machine{}
	for _, m := range d.machines {
		m.mustSucceed(func() error {
			return m.call(patience, "a read", func(ctx context.Context, p program) error {
				v, err := p.(bookkeeper).look(ctx)
				if err == nil {
					dues[v.Due.UTC()] = m
				}
				return err
			})
		})
	}
	if len(dues) > 1 {
		w.Raise(wrong, "linearizable reads differ: %v", dues)
	}
}

// losesAnAnswer drops the response to the first write, as a crash or a broken connection does.
type losesAnAnswer struct {
	http.RoundTripper
	hasLost bool
}

func (l *losesAnAnswer) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := l.RoundTripper.RoundTrip(r)
	if err != nil || r.Method != http.MethodPost || l.hasLost {
		return response, err
	}
	l.hasLost = true
	_ = response.Body.Close() // the client never learns of this response
	return nil, io.ErrUnexpectedEOF
}

// keylessRetry lets package client repeat a write to a route that passes no key: on the same machine, and on another one.
func keylessRetry(w *world) {
	d := w.production()
	var urls []string
	for _, m := range d.machines {
		urls = append(urls, "http://"+m.httpAddr())
		members := client.New(urls...)
		members.Base = &losesAnAnswer{RoundTripper: w.httpLink()}
		c := w.writes.Add(d.name)
		err := w.Within(time.Minute, "a write with a retry", func(ctx context.Context) error {
			_, err := client.Call[struct{}](ctx, &http.Client{Transport: members}, http.MethodPost, "/orders", order{Mark: c.Mark})
			return err
		})
		d.record(c, err)
		if err != nil {
			w.Raise(down, "the retry of a write has failed: %v", err)
		}
		d.mustServe()
	}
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
