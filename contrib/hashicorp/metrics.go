//go:build go1.27

package raft

import (
	"time"

	armon "github.com/armon/go-metrics"
	gometrics "github.com/hashicorp/go-metrics"

	"github.com/jraft-go/jraft/node"
	jraft "github.com/jraft-go/jraft/raft"
)

// emitter writes to the global sink of armon/go-metrics or hashicorp/go-metrics. Its methods prefix each metric name
// with "raft".
type emitter struct {
	incrCounter, addSample, setGauge func(name []string, value float32)
	measureSince                     func(name []string, start time.Time)
}

// metrics is the sink that hashicorp/raft would use in this build. Version 1.8 uses hashicorp/go-metrics. Version 1.7
// uses armon/go-metrics, unless the build tag hashicorpmetrics is set.
var metrics = func() emitter {
	if hashicorpMetrics || restoreCommittedLogs(new(Config)).IsValid() {
		return emitter{
			gometrics.IncrCounter, gometrics.AddSample, gometrics.SetGauge, gometrics.MeasureSince,
		}
	}
	return emitter{armon.IncrCounter, armon.AddSample, armon.SetGauge, armon.MeasureSince}
}()

func metricName(parts []string) []string {
	return append(append(make([]string, 0, 1+len(parts)), "raft"), parts...)
}

func (e *emitter) count(name ...string)                  { e.incrCounter(metricName(name), 1) }
func (e *emitter) sample(value float32, name ...string)  { e.addSample(metricName(name), value) }
func (e *emitter) gauge(value float32, name ...string)   { e.setGauge(metricName(name), value) }
func (e *emitter) since(start time.Time, name ...string) { e.measureSince(metricName(name), start) }

func milliseconds(d time.Duration) float32 { return float32(d.Milliseconds()) }

// roleMetrics emits the metrics for transitions between follower, candidate and leader. It detects a transition by
// comparing each status of the node with the previous one.
type roleMetrics struct {
	state  RaftState
	term   jraft.Term
	leader bool // a leader was known at the last event
}

func (m *roleMetrics) note(state RaftState, s *node.Status) {
	was := *m
	*m = roleMetrics{state, s.Term, s.Leader.ID != ""}
	if state == Leader && was.state != Candidate && was.term != s.Term {
		// The member won its election so fast that it was never observed as a candidate. Count that transition anyway.
		metrics.count("state", "candidate")
	}
	switch {
	case state == was.state && (state != Leader || was.term == s.Term):
	case state == Leader:
		metrics.count("state", "leader")
	case state == Candidate:
		metrics.count("state", "candidate")
	case state == Follower:
		metrics.count("state", "follower")
	}
	switch lost := was.leader && !m.leader && was.term == s.Term && state != Shutdown; {
	case lost && was.state != Leader:
		metrics.count("transition", "heartbeat_timeout")
	case lost && s.Configuration.IsVoter(s.ID):
		metrics.count("transition", "leader_lease_timeout")
	}
}

// logAgeInterval is how often the leader reads its oldest entry, for the metric oldestLogAge.
const logAgeInterval = 10 * time.Second

// runMetrics emits the periodic metrics, which no event triggers.
func (r *Raft) runMetrics() {
	var logAgeAt time.Time
	for {
		select {
		case <-time.After(r.config.Load().HeartbeatTimeout):
		case <-r.life.Done():
			return
		}
		s := r.Node().Status()
		// hashicorp/raft increments the metric raft.state.candidate for every election attempt. Imitate that by
		// incrementing it once per timeout while this member remains a candidate.
		if r.stateOf(&s) == Candidate {
			metrics.count("state", "candidate")
		}
		if s.Role != node.Leader {
			continue
		}
		metrics.gauge(float32(len(s.Configuration.Voters)+len(s.Configuration.Learners)), "peers")
		for _, p := range s.Peers {
			if s.Configuration.IsVoter(p.ID) {
				metrics.sample(milliseconds(p.LastHeard), "leader", "lastContact")
			}
		}
		if time.Since(logAgeAt) >= logAgeInterval {
			logAgeAt = time.Now()
			metrics.gauge(milliseconds(r.oldestLogAge(s.First)), "leader", "oldestLogAge")
		}
	}
}

func (r *Raft) oldestLogAge(first jraft.Index) time.Duration {
	var l Log
	if r.logs.logs.GetLog(uint64(first), &l) != nil || l.AppendedAt.IsZero() {
		return 0
	}
	return time.Since(l.AppendedAt)
}
