// Package demo shows that the counter survives failures. It runs the members of a group as processes, lets clients
// increment the counter, kills the leader, and compares the acknowledged increments with the members' states. A real
// service needs nothing from this package.
package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/examples/counter/service"
)

// Options say what the demo shows.
type Options struct {
	Members int
	Clients int
	// Kills is how many times the leader is killed.
	Kills int
	// Duration is how long the clients write. With 0, it is long enough for all steps of the demo.
	Duration time.Duration
	// Reconfigure changes the membership under load, instead of only killing leaders.
	Reconfigure bool
	TLS         bool
	// Serve keeps the members running after the demo, until the context ends.
	Serve bool
	// UI serves a web page that shows the group and has buttons that inject failures, until the context ends.
	UI bool
	// JSON prints a Summary to stdout, and everything else to stderr.
	JSON bool
	// Keep keeps the members' data at the end.
	Keep bool

	// ElectionTimeout is the members' election timeout. With 0, they use the library's default.
	ElectionTimeout time.Duration
	// SnapshotEvery is the number of entries between snapshots. If it is set, a killed member stays down until it
	// needs a snapshot to catch up.
	SnapshotEvery int
}

// memberFlags returns the flags that every member gets.
func (o Options) memberFlags() (flags []string) {
	if o.TLS {
		flags = append(flags, "--tls")
	}
	if o.ElectionTimeout > 0 {
		flags = append(flags, "--election-timeout", o.ElectionTimeout.String())
	}
	if o.SnapshotEvery > 0 {
		flags = append(flags, "--snapshot-every", fmt.Sprint(o.SnapshotEvery))
	}
	return flags
}

// Summary is the result in numbers.
type Summary struct {
	Result    string  `json:"result"` // PASS or FAIL
	Reason    string  `json:"reason,omitempty"`
	Seconds   float64 `json:"seconds"`
	Acked     int     `json:"acked"`
	PerSecond int     `json:"acked_per_second"`
	P50       float64 `json:"p50_ms"` // the median latency of an increment
	P99       float64 `json:"p99_ms"`
	// Pauses are the longest times without an acknowledged increment, one for each killed leader or
	// change of the membership.
	Pauses []float64 `json:"pauses_ms"`
	Median float64   `json:"pause_median_ms"`
	Worst  float64   `json:"pause_worst_ms"`
}

type demo struct {
	Options
	out     io.Writer
	cluster *cluster
	load    *load
	pauses  []time.Duration
}

// Run runs the demo. It returns an error if a step fails, or if the members' counters don't match the acknowledged
// increments.
func Run(interrupted context.Context, o Options) error {
	ctx, cancel := context.WithCancelCause(interrupted)
	defer cancel(nil)
	dir, err := os.MkdirTemp("", "counter-")
	if err != nil {
		return err
	}
	d := &demo{
		Options: o,
		out:     os.Stdout,
		cluster: &cluster{dir: dir, flags: o.memberFlags(), fail: cancel},
	}
	if o.JSON {
		d.out = os.Stderr
	}
	start := time.Now()
	defer func() { d.cluster.stop(slices.Clone(d.cluster.members)...) }()
	if o.UI {
		err = d.watch(ctx)
		if interrupted.Err() != nil {
			// With the web UI, the demo runs until Ctrl-C, so the interruption is not an error.
			err = nil
		}
	} else {
		err = d.run(ctx)
		if cause := context.Cause(ctx); cause != nil {
			err = cause // report the cause, not the errors that followed from it
		}
		d.report(time.Since(start), err)
	}
	if err == nil && o.Serve {
		d.serve(ctx)
		if interrupted.Err() == nil {
			// The user has not pressed Ctrl-C, so ctx was canceled because a member exited unexpectedly.
			err = context.Cause(ctx)
		}
	}
	if err != nil && interrupted.Err() == nil {
		return fmt.Errorf("%w\ndata and logs of the members are in %s", err, dir)
	}
	// Stop the members before their directory is removed, because they write to it until they exit.
	d.cluster.stop(slices.Clone(d.cluster.members)...)
	if o.Keep {
		d.printf("Data and logs of the members are in %s", dir)
		return err
	}
	return errors.Join(err, os.RemoveAll(dir))
}

func (d *demo) printf(format string, args ...any) { fmt.Fprintf(d.out, format+"\n", args...) }

// log prints a line with the time since the load has started.
func (d *demo) log(format string, args ...any) {
	d.printf("%5.1fs  %s", time.Since(d.load.start).Seconds(), fmt.Sprintf(format, args...))
}

// startMembers starts the first members, and returns the leader that they elect.
func (d *demo) startMembers(ctx context.Context) (leader *process, err error) {
	d.printf("%d members form a group. Each is a process, and writes every increment to its disk.",
		d.Members)
	members, err := d.cluster.add(d.Members)
	if err != nil {
		return nil, err
	}
	for _, p := range members {
		if err := d.cluster.start(p); err != nil {
			return nil, err
		}
		d.printf("  %s is process %d and listens on %s", p.id, p.pid(), p.addr)
	}
	err = await(ctx, "for the first leader", func() bool {
		leader, _ = d.cluster.leader(ctx)
		return leader != nil
	})
	return leader, err
}

func (d *demo) run(ctx context.Context) error {
	leader, err := d.startMembers(ctx)
	if err != nil {
		return err
	}
	d.printf("They have elected %s. Now %d clients increment the counter.\n", leader.id, d.Clients)

	d.load = startLoad(ctx, d.Clients, d.cluster.httpAddrs(), d.cluster.fail)
	ticking, stopTicking := context.WithCancel(ctx)
	defer stopTicking()
	go d.logRate(ticking)
	play := d.killLeaders
	if d.Reconfigure {
		play = d.reconfigure
	}
	if err := play(ctx); err != nil {
		return err
	}
	d.load.stop()
	stopTicking()
	return d.verify(ctx)
}

// logRate prints the number of increments once a second.
func (d *demo) logRate(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			lastSecond := d.load.since(time.Since(d.load.start) - time.Second)
			d.log("%s increments, %s in the last second", thousands(len(d.load.since(0))),
				thousands(len(lastSecond)))
		case <-ctx.Done():
			return
		}
	}
}

// killLeaders kills one leader after the other, and restarts each after a while.
func (d *demo) killLeaders(ctx context.Context) error {
	if d.Duration == 0 {
		d.Duration = time.Duration(5+3*d.Kills) * time.Second
	}
	part := d.Duration / time.Duration(2*d.Kills+1)
	for i := range d.Kills {
		if err := d.sleepUntil(ctx, time.Duration(2*i+1)*part); err != nil {
			return err
		}
		dead, pause, err := d.killLeader(ctx)
		if err != nil {
			return err
		}
		d.pauses = append(d.pauses, pause)
		if err := d.sleepUntil(ctx, time.Duration(2*i+2)*part); err != nil {
			return err
		}
		if err := d.restart(ctx, dead); err != nil {
			return err
		}
	}
	return d.sleepUntil(ctx, d.Duration)
}

// killLeader kills the leader, and waits until its successor has acknowledged an increment. It
// returns the longest time without an acknowledgement.
func (d *demo) killLeader(ctx context.Context) (dead *process, pause time.Duration, err error) {
	var before, now service.Status
	err = await(ctx, "for a leader to kill", func() bool {
		dead, before = d.cluster.leader(ctx)
		return dead != nil
	})
	if err != nil {
		return nil, 0, err
	}
	killed := time.Since(d.load.start)
	d.log("kill -9 %d: %s, the leader, is dead", dead.pid(), dead.id)
	d.cluster.kill(dead)
	err = await(ctx, "for a new leader", func() bool {
		_, now = d.cluster.leader(ctx)
		return now.Term > before.Term
	})
	if err != nil {
		return nil, 0, err
	}
	elected := time.Since(d.load.start)
	err = await(ctx, "for an increment by the new leader", func() bool {
		return slices.ContainsFunc(d.load.since(elected), func(a ack) bool { return a.sent > elected })
	})
	if err != nil {
		return nil, 0, err
	}
	pause = d.load.longestPause(killed)
	d.log("%s leads now. For %d ms no increment was acknowledged", now.ID, pause.Milliseconds())
	return dead, pause, nil
}

// verify asks every member for its state, and compares it with what the clients were told.
func (d *demo) verify(ctx context.Context) error {
	acks := d.load.since(0)
	d.printf("\nThe clients have stopped. %s increments were acknowledged. The members have:",
		thousands(len(acks)))
	totals := map[string]int64{}
	for _, p := range d.cluster.members {
		var total int64
		_, err := service.Do(ctx, http.DefaultClient, http.MethodGet, p.httpAddr(), "/get", &total)
		if err != nil {
			return fmt.Errorf("read from %s: %w", p.id, err)
		}
		totals[p.id] = total
		d.printf("  %s: %s", p.id, thousands(int(total)))
	}
	if err := check(acks, totals); err != nil {
		return err
	}
	d.printf("None is lost, none was applied twice, and their order agrees with time.")
	return nil
}

// report prints the result.
func (d *demo) report(took time.Duration, failure error) {
	s := Summary{Result: "PASS", Seconds: took.Seconds()}
	if failure != nil {
		s.Result, s.Reason = "FAIL", failure.Error()
	}
	if d.load != nil {
		var latencies []time.Duration
		for _, a := range d.load.since(0) {
			latencies = append(latencies, a.acked-a.sent)
		}
		s.Acked = len(latencies)
		s.PerSecond = int(float64(s.Acked) / time.Since(d.load.start).Seconds())
		s.P50, s.P99 = quantile(latencies, 0.5), quantile(latencies, 0.99)
	}
	for _, p := range d.pauses {
		s.Pauses = append(s.Pauses, millis(p))
	}
	s.Median, s.Worst = quantile(d.pauses, 0.5), quantile(d.pauses, 1)
	pauses := ""
	if len(s.Pauses) > 0 {
		pauses = fmt.Sprintf(", longest pause %.0f ms", s.Worst)
	}
	if len(s.Pauses) > 1 {
		pauses += fmt.Sprintf(" (median of %d: %.0f ms)", len(s.Pauses), s.Median)
	}
	d.printf("\n%s  %.1f s, %s increments%s", s.Result, s.Seconds, thousands(s.Acked), pauses)
	if d.JSON {
		_ = json.NewEncoder(os.Stdout).Encode(s)
	}
}

// serve keeps the members running until ctx ends, and says how to talk to them.
func (d *demo) serve(ctx context.Context) {
	addrs := d.cluster.httpAddrs()
	d.printf("\nThe members run until Ctrl-C. In another terminal:")
	for _, command := range []string{"add --delta 5", "get", "members", "transfer"} {
		d.printf("  go run ./examples/counter %s --http %s", command, strings.Join(addrs, ","))
	}
	d.printf("  curl http://%s/status", addrs[0])
	d.printf("  curl http://%s/get", addrs[0])
	<-ctx.Done()
}

// sleepUntil sleeps until the given time, measured from when the clients started to write.
func (d *demo) sleepUntil(ctx context.Context, at time.Duration) error {
	select {
	case <-time.After(at - time.Since(d.load.start)):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// quantile returns the q-quantile of the durations, in milliseconds. For example, q = 0.5 gives the median.
func quantile(all []time.Duration, q float64) float64 {
	if len(all) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(all))
	return millis(sorted[int(q*float64(len(sorted)-1))])
}

// thousands writes a number in groups of three digits.
func thousands(n int) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", thousands(n/1000), n%1000)
}
