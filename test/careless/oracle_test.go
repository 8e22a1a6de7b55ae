package careless

import (
	"context"
	"regexp"
	"runtime"
	"time"

	"github.com/jraft-go/jraft/test/internal/table"
)

// The oracle compares each answer with its own record of the writes. It reads the product's health only to find an explanation.
const (
	// wrong means that an answer or a backup lacks an acknowledged write, has one twice, or has one of another deployment.
	wrong table.Alarm = "wrong"
	// mute means that a call has failed, and that the product does not say why.
	mute table.Alarm = "mute"
	// down means that a deployment does not serve, although nothing is wrong with its own machines.
	down table.Alarm = "down"
	// unasked means that a group was founded although nobody has asked for one.
	unasked table.Alarm = "unasked"
	// leaked means that a write has crossed the network in plain text, or that a stranger could get the data.
	leaked table.Alarm = "leaked"
	// acted means that a copy of the data has had an effect outside its group.
	acted table.Alarm = "acted"
)

// patience is the deadline of a client's call.
const patience = 10 * time.Second

func (m *machine) write() error {
	return m.call(patience, "a write", func(ctx context.Context, p program) error {
		c := m.writes.Add(m.name)
		err := p.write(ctx, table.Item{Mark: c.Mark})
		m.record(c, err)
		return err
	})
}

// record notes the answer to a write.
func (w *world) record(c *table.Write, err error) {
	if err == nil {
		w.writes.Acknowledge(c)
		// Virtual time must advance, or the next call would count as concurrent with this write.
		time.Sleep(time.Nanosecond)
	}
}

// read returns the error of the call, and raises an alarm if the answer is wrong.
func (m *machine) read() error {
	return m.call(patience, "a read", func(ctx context.Context, p program) error {
		begun := time.Now()
		marks, err := p.read(ctx)
		if err == nil {
			m.judge(m.String(), marks, begun)
		}
		return err
	})
}

var markPattern = regexp.MustCompile(`\([a-z0-9]+:[0-9]+\)`)

// backup returns the error of the call, and raises an alarm if the backup is wrong.
func (m *machine) backup() error {
	return m.call(patience, "a backup", func(ctx context.Context, p program) error {
		begun := time.Now()
		file, err := p.backup(ctx)
		if err == nil {
			m.judge("the backup of "+m.String(), markPattern.FindAllString(string(file), -1), begun)
		}
		return err
	})
}

func (d *deployment) judge(source string, marks []string, begun time.Time) {
	d.answers.Add(1)
	if err := d.writes.Check(d.name, source, marks, begun); err != nil {
		d.Raise(wrong, "%v", err)
	}
}

func (m *machine) health() (text string) {
	if err := m.call(patience, "the health report", func(ctx context.Context, p program) error {
		text = p.health(ctx)
		return nil
	}); err != nil {
		return err.Error()
	}
	return text
}

// mustExplain requires of a call that has failed that its error, the machine's health or a warning in its log names the cause.
func (m *machine) mustExplain(err error, cause *regexp.Regexp) {
	if err == nil {
		return
	}
	m.refusals.Add(1)
	m.Note("%v refuses: %v", m, err)
	if cause.MatchString(err.Error()) {
		return
	}
	health, log := m.health(), m.warnings.String()
	if !cause.MatchString(health) && !cause.MatchString(log) {
		m.Raise(mute, "%v does not say %q; error: %v; health: %s; log: %s", m, cause, err, health, log)
	}
}

// mayServe reads and writes on each machine. Each call must be answered rightly, or be explained.
func mayServe(cause *regexp.Regexp, machines ...*machine) {
	for _, m := range machines {
		m.mustExplain(m.read(), cause)
		m.mustExplain(m.write(), cause)
	}
}

// mustServe requires each running machine to acknowledge a write, and then to answer a read rightly.
func (d *deployment) mustServe() {
	for _, m := range d.running() {
		m.mustSucceed(m.write)
	}
	for _, m := range d.running() {
		m.mustSucceed(m.read)
	}
	d.Note("%s serves", d.name)
}

// mustSucceed repeats a call for a minute, and ends the cell if the call still fails.
func (m *machine) mustSucceed(call func() error) {
	if err := m.Eventually(time.Minute, "a call", func(context.Context) error { return call() }); err != nil {
		m.Raise(down, "%v: %v; health: %s", m, err, m.health())
		runtime.Goexit()
	}
}
