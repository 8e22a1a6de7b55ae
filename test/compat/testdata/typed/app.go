// The programs in this directory run a typed application with Maps, an alarm and a feed.
// Each program consists of this file, store.go or devices.go, a file with the function options, and the files of its function main.
package main

import (
	"crypto/sha256"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

type Counter struct {
	Count   uint64
	Changed time.Time
}

type Timer struct {
	Counter  string
	Deadline time.Time
}

// Change is the value of an event. The serial numbers count from 1, so a reader can see a gap.
type Change struct{ Serial uint64 }

type Increment struct {
	Counter string
	// Delay is the time from the increment to the deadline of its timer.
	Delay time.Duration
}

// Reading is the value of one counter, and a summary of the state.
type Reading struct {
	Count, Increments, Expired, Events uint64
	Timers                             int
	Index                              raft.Index
	Digest                             [sha256.Size]byte
	End                                typed.Cursor
}

const century = 100 * 365 * 24 * time.Hour

var (
	app       = typed.New[Store](append(options(), typed.KeyLimits(century, 0, 0))...)
	increment = typed.Command(app, "increment", (*Store).Increment)
	read      = typed.Query(app, "read", (*Store).Read)
	changes   = typed.Feed(app, "changes", func(s *Store) *typed.Log[Change] { return &s.Changes })
	_         = typed.Alarm(app, "expire", (*Store).NextDeadline, (*Store).Expire)

	// alarmIsOff suppresses the alarm, so that stored.go can leave directories with an overdue timer. Such a timer
	// fires in the next run, whatever the clock says then.
	alarmIsOff atomic.Bool
)

func (s *Store) Increment(e raft.Entry, i Increment) (Reading, error) {
	s.Changes.SetLimit(64 << 20) // No event is dropped during a test.
	c, _ := s.Counters.Get(i.Counter)
	s.Counters.Set(i.Counter, Counter{c.Count + 1, e.Time})
	s.Increments++
	s.Timers.Set(s.Increments, Timer{i.Counter, e.Time.Add(i.Delay)})
	s.appendEvent(e, "incremented/"+i.Counter)
	return s.Read(i.Counter)
}

func (s *Store) NextDeadline() (next time.Time) {
	if alarmIsOff.Load() {
		return time.Time{}
	}
	for _, t := range s.Timers.All() {
		if next.IsZero() || t.Deadline.Before(next) {
			next = t.Deadline
		}
	}
	return next
}

func (s *Store) Expire(e raft.Entry) {
	for number, t := range s.Timers.All() {
		if !t.Deadline.After(e.Time) {
			s.Timers.Delete(number)
			s.Expired++
			s.appendEvent(e, "expired/"+t.Counter)
		}
	}
}

func (s *Store) appendEvent(e raft.Entry, key string) {
	s.Events++
	s.Changes.Append(e, key, Change{s.Events})
	s.Index, s.Digest = e.Index, sha256.Sum256(fmt.Append(s.Digest[:], e.Index, e.Time.UnixNano(), key))
}

func (s *Store) Read(counter string) (Reading, error) {
	c, _ := s.Counters.Get(counter)
	return Reading{c.Count, s.Increments, s.Expired, s.Events, s.Timers.Len(), s.Index, s.Digest, s.Changes.End()}, nil
}
