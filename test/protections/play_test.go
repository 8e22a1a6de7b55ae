package protections

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// patience is when a caller without a deadline gives up, so that a call which hangs fails the test.
const patience = 3 * time.Minute

// result is what the caller of a call, a row or a job has seen.
type result struct {
	Took time.Duration
	// Err is empty after a success.
	Err string
}

func resultOf(began time.Time, err error) result {
	if err != nil {
		return result{time.Since(began), err.Error()}
	}
	return result{Took: time.Since(began)}
}

func (r result) failed() bool { return r.Err != "" }
func (r result) isLost() bool { return r.Took >= patience }

// outcome is what the callers have seen in one run of a workload.
type outcome struct {
	// Calls has an element for each call of the workload.
	Calls []result
	// Rows has an element for each row. Its times count from the beginning of the import.
	Rows []result
	// ImportEnded is when the last member has applied the last row.
	ImportEnded time.Duration
	// Disorder describes the first row that was not applied right after its predecessor.
	Disorder string
	// Jobs has the attempts at the leader's job that have ended before the traffic did.
	Jobs []result
	// Stop is the result of the graceful stop, if there was one.
	Stop result
	// Leaders lists the changes of the leader.
	Leaders []string
}

// callContext returns a context with the given deadline, or one without a deadline that is canceled after patience.
func callContext(deadline time.Duration) (context.Context, context.CancelFunc) {
	if deadline > 0 {
		return context.WithTimeout(context.Background(), deadline)
	}
	return canceledAfter(patience)
}

func canceledAfter(d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	giveUp := time.AfterFunc(d, cancel)
	return ctx, func() { giveUp.Stop(); cancel() }
}

// play runs the workload. The caller must be in a bubble of testing/synctest.
func (w *workload) play(t *testing.T, configure func(*node.Options)) *outcome {
	g := start(t, w.seed, w.deployment, configure)
	o := &outcome{Calls: make([]result, len(w.calls))}
	began, leaders := time.Now(), g.watchLeaders()
	var callers sync.WaitGroup
	if w.bulk != nil {
		callers.Go(func() {
			importer := g.running[w.bulk.via]
			o.Rows, o.Disorder = w.bulk.play(importer)
			g.awaitApplied(t, importer.node.Status().Applied)
			o.ImportEnded = time.Since(began)
		})
	}
	if w.job != nil {
		callers.Go(func() { o.Jobs = w.job.play(g, w.traffic.lasts) })
	}
	if w.stall != nil {
		callers.Go(func() { w.stall.play(g.running[w.stall.member]) })
	}
	if w.stop != nil {
		callers.Go(func() { o.Stop = w.stop.play(g.running[0]) })
	}
	for i, c := range w.calls {
		time.Sleep(c.at - time.Since(began))
		callers.Go(func() { o.Calls[i] = c.play(g) })
	}
	callers.Wait()
	o.Leaders = leaders()
	assert.False(t, slices.ContainsFunc(slices.Concat(o.Calls, o.Rows), result.isLost), "a call or a row never got its result")
	return o
}

func (c call) play(g *group) result {
	m := g.member(c.via)
	newContext := callContext
	if c.hidesDeadline {
		newContext = canceledAfter
	}
	ctx, cancel := newContext(c.deadline)
	defer cancel()
	began := time.Now()
	if c.isRead {
		_, err := m.node.Read(ctx)
		return resultOf(began, err)
	}
	return resultOf(began, m.program.apply(ctx, m.node, c.command))
}

func (b *bulkImport) play(m *member) (rows []result, disorder string) {
	time.Sleep(b.at)
	ctx, cancel := callContext(b.deadline)
	defer cancel()
	type answer struct {
		row, previousRow int
		result
	}
	began, answers := time.Now(), make(chan answer, b.rows)
	for row := 1; row <= b.rows; row++ {
		time.Sleep(b.pause)
		m.node.SubmitWait(ctx, m.program.encode(command{Cost: b.cost, Row: row}), func(r node.Result, err error) {
			var previousRow int
			if err == nil {
				previousRow, err = m.program.previousRow(r.Value)
			}
			answers <- answer{row, previousRow, resultOf(began, err)}
		})
	}
	rows = make([]result, b.rows)
	for i := range rows {
		rows[i] = result{patience, "the callback was never called"}
	}
	giveUp := time.After(patience)
	for range b.rows {
		select {
		case a := <-answers:
			rows[a.row-1] = a.result
			if !a.failed() && a.previousRow != a.row-1 && disorder == "" {
				disorder = fmt.Sprintf("row %d was applied after row %d", a.row, a.previousRow)
			}
		case <-giveUp:
			return rows, disorder
		}
	}
	return rows, disorder
}

// play runs the job on whichever member leads, for the given time.
func (j *job) play(g *group, lasts time.Duration) (attempts []result) {
	running, cancel := context.WithCancel(context.Background())
	time.AfterFunc(lasts, cancel)
	var mu sync.Mutex
	var members sync.WaitGroup
	for _, i := range g.serving() {
		m := g.running[i]
		repeat := func(ctx context.Context, _ raft.Term) error {
			for {
				select {
				case <-time.After(j.pause):
				case <-ctx.Done():
					return nil
				}
				began := time.Now()
				err := j.attempt(ctx, m)
				if running.Err() == nil {
					mu.Lock()
					attempts = append(attempts, resultOf(began, err))
					mu.Unlock()
				}
			}
		}
		members.Go(func() {
			for running.Err() == nil && m.node.WhileLeading(running, repeat) == nil {
			}
		})
	}
	members.Wait()
	return attempts
}

func (j *job) attempt(ctx context.Context, m *member) (err error) {
	for step := 0; step < j.steps && err == nil; step++ {
		switch {
		case j.writes:
			next := time.After(j.writeInterval)
			err = m.program.apply(ctx, m.node, command{Cost: j.step, isDear: true})
			<-next
		case j.locksDirectly:
			m.holdLock(times(j.step, m.costFactor))
			err = context.Cause(ctx)
		default:
			_, err = node.Query(ctx, m.node, func() (int, error) { m.holdLock(times(j.step, m.costFactor)); return 0, nil })
		}
	}
	return err
}

func (s *stall) play(m *member) {
	time.Sleep(s.at)
	switch s.part {
	case stalledMachine:
		m.nextRunStall.Store(int64(s.lasts))
	case stalledDisk:
		m.nextWriteStall.Store(int64(s.lasts))
	case stalledLinks:
		m.current.Store(&trouble{silentUntil: time.Now().Add(s.lasts)})
	case longCommand: // It is one of the workload's calls.
	}
}
