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
	// maxStretch is the largest factor by which the election timeout is lengthened while the process is starved of CPU.
	// It bounds how much later a dead machine is noticed.
	maxStretch = 3
	// pauseMargin is a safety factor. After a scheduling pause, the election timeout is lengthened to tolerate a pause
	// this many times as long.
	pauseMargin = 8
	// stretchTime is how long the election timeout stays lengthened after a scheduling pause. Such pauses recur with
	// garbage collections and snapshots, which may be a minute apart.
	stretchTime = time.Minute
)

// pauses tracks the factor by which the election timeout is multiplied because this process was recently starved of
// CPU. until[n] is the time until which the factor is at least n.
type pauses struct{ until [maxStretch + 1]time.Time }

// note records how late a timer has fired, and returns the factor by which to multiply the election timeout.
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
