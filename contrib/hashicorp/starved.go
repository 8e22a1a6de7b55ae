//go:build go1.26

package raft

import (
	"time"

	"github.com/jraft-go/jraft/node"
)

// A member sends and answers heartbeats in the goroutine that also checks its timeouts. If that
// gets no processor for a timeout, a leader has asked nobody, finds that nobody has answered, and
// steps down. hashicorp/raft has a goroutine for each follower, and looks at the clock less often.
// Its programs set timeouts of 50 ms, and expect them to hold on a busy machine.
//
// Short pauses come before long ones. So a process that is late for its own timers stretches the
// timeout for a while.

const (
	// maxStretch bounds how much later a dead machine is noticed.
	maxStretch = 3
	// pauseMargin is how much longer than a recent pause the next one may be.
	pauseMargin = 8
	// stretchTime is how long a pause counts. Pauses recur with garbage collections and snapshots,
	// which may be that far apart.
	stretchTime = time.Minute
)

// pauses remembers until when each stretch of the timeout is needed.
type pauses struct{ until [maxStretch + 1]time.Time }

// note takes how late a timer was, and returns the factor for the timeout.
func (p *pauses) note(now time.Time, late, timeout time.Duration) int {
	p.until[min(1+int(pauseMargin*max(late, 0)/timeout), maxStretch)] = now.Add(stretchTime)
	stretch := maxStretch
	for stretch > 1 && !now.Before(p.until[stretch]) {
		stretch--
	}
	return stretch
}

// watchPauses keeps the timeout in step with the pauses of this process.
func (r *Raft) watchPauses() {
	for {
		interval := r.heartbeats(1)
		due := time.Now().Add(interval)
		select {
		case <-time.After(interval):
			r.notePause(time.Since(due))
		case <-r.life.Done():
			return
		}
	}
}

func (r *Raft) notePause(late time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	conf, t := r.config.Load(), r.Node().Tuning()
	was := r.stretched(conf)
	r.stretch = r.pauses.note(time.Now(), late, tuning(conf).ElectionTimeout)
	needed := r.stretched(conf)
	// What the program has set with Node().Tune stays.
	if was.Snapshot = t.Snapshot; t != was || t.ElectionTimeout == needed.ElectionTimeout {
		return
	}
	t.ElectionTimeout, t.SuspicionTimeout = needed.ElectionTimeout, needed.SuspicionTimeout
	r.log.Debug("raft: the timeout follows the pauses of this process", "timeout", t.ElectionTimeout)
	_ = r.Node().Tune(t) // it fails only if the member has ended
}

// stretched is [tuning] with the timeout that is needed now. It needs the lock.
func (r *Raft) stretched(c *Config) node.Tuning {
	t := tuning(c)
	t.ElectionTimeout *= time.Duration(r.stretch)
	t.SuspicionTimeout = t.ElectionTimeout
	return t
}
