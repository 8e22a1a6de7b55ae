package typed

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"sync"
	"time"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// Under package service the members compare their states automatically. Each member sets a timer at the first change
// after a comparison, and all cancel their timers when the next comparison begins. So an idle group stays quiescent,
// and elections don't postpone a comparison.

// maxComparedPause is the longest that a digest may block commands if states are to be compared automatically. All
// members pause at the same entry, so a comparison blocks the whole group.
const maxComparedPause = 50 * time.Millisecond

// These are the logged reasons for not comparing states.
const (
	noDigest   = "the state saves itself, and has no method Digest"
	unmeasured = "the pause that a comparison would cause is unknown since the state was restored; the next snapshot measures it"
	longPause  = "that would hold up commands; keep large collections in a typed.Map, or use --verify"
	unstable   = "the codec or a method MarshalBinary gives different bytes for equal values, so " +
		"correct members would seem to have diverged; let it sort its maps"
	unanswerable = "the last attempt has failed"
)

// comparer schedules the automatic comparisons on one member.
type comparer struct {
	about time.Duration // average delay from a change to the comparison; 0 disables comparisons

	mu sync.Mutex
	// wait is how long this member waits after a state change before it starts a comparison. It is 0.5 to 1.5 times the
	// average delay, comparer.about.
	wait    time.Duration
	begin   func() // called by the timer; nil while the member does not run
	changed bool   // the state has changed since the last comparison began
	timer   *time.Timer
	said    string // why the last comparison was skipped

	pause     time.Duration // how long the last snapshot or digest blocked commands
	ownDigest time.Duration // how long the state's own Digest method last blocked commands
	// restored is true if comparer.pause was not measured, but estimated from the duration of a snapshot restore. The
	// estimate is an upper bound.
	restored bool
}

// CompareAfterChanges makes the members compare their states after each change, with a delay of 0.5 to 1.5 times about.
// Package service finds this method by its name, and calls it before the member starts.
func (m *machine) CompareAfterChanges(about time.Duration) { m.comparer.about = about }

// Started implements bridge.Actor.
func (m *machine) Started() {
	m.actor.Started()
	if c := &m.comparer; c.about > 0 {
		// Members wait for different times, because thousands of groups may change at once.
		h := hashOf([]byte(string(m.member.Group()) + "/" + string(m.id)))
		wait := c.about/2 + time.Duration(binary.BigEndian.Uint64(h[:])%uint64(c.about))
		c.update(func() { c.wait, c.begin = wait, func() { m.member.Go(m.compare) } })
		context.AfterFunc(m.member.Life(), func() { c.update(func() { c.begin = nil }) })
	}
}

// update makes a change, and then sets or stops the timer.
func (c *comparer) update(change func()) {
	if c.about == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	switch due := c.changed && c.begin != nil; {
	case due && c.timer == nil:
		c.timer = time.AfterFunc(c.wait, c.begin)
	case !due && c.timer != nil:
		c.timer.Stop()
		c.timer = nil
	}
}

// setChanged is called with true after a change of the state, and with false at a comparison.
func (c *comparer) setChanged(changed bool) { c.update(func() { c.changed = changed }) }

// notePause records how long a snapshot or a digest has blocked commands since begun.
func (c *comparer) notePause(begun time.Time, ownDigest bool) {
	c.update(func() {
		if ownDigest {
			c.ownDigest = time.Since(begun)
		} else {
			c.pause, c.restored = time.Since(begun), false
		}
	})
}

// noteRestore records a restore that started at begun, and uses its duration as an estimate of the pause.
func (c *comparer) noteRestore(begun time.Time) {
	c.update(func() { c.changed, c.pause, c.restored = true, time.Since(begun), true })
}

// compare runs a comparison of the members' states. If it can't, it logs why, and schedules another attempt.
func (m *machine) compare() {
	c, n := &m.comparer, m.member.Node()
	c.setChanged(false)
	if conf := n.Status().Configuration; len(conf.Members()) < 2 || m.Ended() {
		return
	}
	ctx, cancel := context.WithTimeout(m.member.Life(), max(c.about, time.Minute))
	defer cancel()
	var pause time.Duration
	var restored bool
	c.update(func() { pause, restored = max(c.pause, c.ownDigest), c.restored })

	var why string
	var err error
	switch {
	case !m.app.state.digests:
		why = noDigest
	case pause > maxComparedPause && restored:
		why = unmeasured
	case pause > maxComparedPause:
		why = longPause
	case m.hasUnstableEncoding(ctx):
		why = unstable
	default:
		if _, err = n.Verify(ctx); err != nil {
			why = unanswerable
		}
	}
	var said string
	c.update(func() { said, c.said, c.changed = c.said, why, c.changed || why != "" })
	switch log := m.member.Logger(); {
	case why == said || m.member.Life().Err() != nil:
	case why == "":
		log.Info("typed: the members' states are compared again")
	case err != nil:
		log.Warn("typed: the members' states are not compared: "+why, "error", err)
	default:
		log.Warn("typed: the members' states are not compared: "+why, "pause", pause)
	}
}

// hasUnstableEncoding reports whether the user's codec or methods encode the same state in different ways, as
// encoding/gob does with a map. Such a program works until its states are compared.
func (m *machine) hasUnstableEncoding(ctx context.Context) (found bool) {
	t := &m.app.state
	if t.savesItself || t.own == nil && t.packed.ReadsBack() {
		return false
	}
	// Ignore a panic in the user's encoding code. Computing the state's digest will hit the same panic, and report it.
	defer func() { _ = recover() }()
	copied, err := m.decodedCopy(ctx)
	// Encode the state many times. A small Go map iterates in the same order seven times out of eight, so a few rounds
	// could miss an unstable encoding.
	const rounds, maxBytes = 100, 16 << 20
	var first [sha256.Size]byte
	var b bytes.Buffer
	for round := 0; err == nil && round < rounds && (round-1)*b.Len() < maxBytes; round++ {
		var state encodedState
		if state, err = t.draft(copied, pack.KeepZero); err == nil {
			b.Reset()
			err = state.draft.Save(ctx, &b)
		}
		if sum := sha256.Sum256(b.Bytes()); round == 0 {
			first = sum
		} else if err == nil && sum != first {
			return true
		}
	}
	return false
}

// decodedCopy returns a copy of the state that has no entries in its Maps.
func (m *machine) decodedCopy(ctx context.Context) (any, error) {
	t, copied := &m.app.state, m.app.state.zero()
	state, err := m.encode(pack.OmitZero)
	if err != nil {
		return nil, err
	}
	if t.own == nil {
		err = state.draft.Check(ctx, copied)
	} else {
		var b bytes.Buffer
		if err = state.draft.Save(ctx, &b); err == nil {
			err = t.decode(&b, copied)
		}
	}
	if err != nil {
		return nil, err
	}
	return copied, t.tryDerive(copied)
}
