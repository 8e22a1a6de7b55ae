//go:build go1.27

package raft

import (
	"time"

	"github.com/jraft-go/jraft/node"
)

// This file lengthens the election timeout while the process is starved of CPU.
//
// Programs written for hashicorp/raft set timeouts as low as 50 ms, and expect them to work on a busy machine. That
// library has a goroutine for each follower, and checks the clock less often. In jraft, one goroutine handles both
// heartbeats and timeouts. If it gets no CPU for a whole timeout, a leader sends no heartbeats, sees no replies, and
// steps down.
//
// Long scheduling pauses are usually preceded by short ones, so timers that fire late serve as the early warning.

const (
	// maxStretch is the largest factor by which the election timeout is lengthened while the process is starved of CPU.
	// The limit keeps a real failure of the leader from going unnoticed for too long.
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

// note records a scheduling pause, measured by how late a timer has fired. It returns the factor by which the election
// timeout must be multiplied to tolerate the recent pauses.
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
		interval := r.heartbeatTimeout() / 10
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
	was.Snapshot = t.Snapshot
	if t != was || t.ElectionTimeout == needed.ElectionTimeout {
		return
	}
	t.ElectionTimeout, t.SuspicionTimeout = needed.ElectionTimeout, needed.SuspicionTimeout
	r.log.Debug("raft: adjusted the election timeout to the scheduling pauses of this process", "timeout", t.ElectionTimeout)
	_ = r.Node().Tune(t) // Tune fails only if the member has stopped
}

// stretched converts c to jraft's settings, and multiplies the election timeout by r.stretch to allow for recent CPU
// starvation. The caller holds r.mu.
func (r *Raft) stretched(c *Config) node.Tuning {
	t := tuning(c)
	t.ElectionTimeout *= time.Duration(r.stretch)
	t.SuspicionTimeout = t.ElectionTimeout
	return t
}
