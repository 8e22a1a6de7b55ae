//go:build go1.26

package raft

import (
	"time"

	"github.com/jraft-go/jraft/node"
)

// A member sends and answers heartbeats in the same goroutine that checks its timeouts. If that goroutine gets no CPU
// for a whole timeout, a leader has sent no heartbeats, sees no replies, and steps down. hashicorp/raft has a
// goroutine for each follower, and checks the clock less often. Programs written for it set timeouts of 50 ms, and
// expect them to work on a busy machine.
//
// Long scheduling pauses are usually preceded by short ones. So a process whose own timers fire late lengthens its
// timeout for a while.

const (
	// maxStretch is the largest factor for the timeout. It bounds how much later a dead machine is noticed.
	maxStretch = 3
	// pauseMargin is how many times longer than a recent pause the next pause is assumed to be.
	pauseMargin = 8
	// stretchTime is how long the timeout stays lengthened after a pause. Pauses recur with garbage collections and
	// snapshots, which may be that far apart.
	stretchTime = time.Minute
)

// pauses tracks how much recent scheduling pauses lengthen the election timeout. The timeout must be multiplied by at
// least n until the time until[n].
type pauses struct{ until [maxStretch + 1]time.Time }

// note records how late a timer fired, and returns the factor for the timeout.
func (p *pauses) note(now time.Time, late, timeout time.Duration) int {
	p.until[min(1+int(pauseMargin*max(late, 0)/timeout), maxStretch)] = now.Add(stretchTime)
	stretch := maxStretch
	for stretch > 1 && !now.Before(p.until[stretch]) {
		stretch--
	}
	return stretch
}

// watchPauses measures the scheduling pauses of this process, and adapts the election timeout to them.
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
	// Don't override settings that the program has changed with Node().Tune.
	if was.Snapshot = t.Snapshot; t != was || t.ElectionTimeout == needed.ElectionTimeout {
		return
	}
	t.ElectionTimeout, t.SuspicionTimeout = needed.ElectionTimeout, needed.SuspicionTimeout
	r.log.Debug("raft: adjusted the election timeout to the scheduling pauses of this process", "timeout", t.ElectionTimeout)
	_ = r.Node().Tune(t) // Tune fails only if the member has stopped
}

// stretched is like [tuning], but multiplies the timeout by r.stretch. The caller holds r.mu.
func (r *Raft) stretched(c *Config) node.Tuning {
	t := tuning(c)
	t.ElectionTimeout *= time.Duration(r.stretch)
	t.SuspicionTimeout = t.ElectionTimeout
	return t
}
