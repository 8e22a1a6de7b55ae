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

// This file schedules automatic checks that all members have the same state. Package service enables them. Only a state
// change starts the timer for a check, so an idle group stays idle. Every member runs a timer, so a leader change
// delays nothing. The first timer to fire starts the check, which cancels the others.

// maxComparedPause limits the cost of the automatic check for diverged states. The check is skipped if capturing the
// state would block commands for longer than this. All members capture their states at the same entry, so the whole
// group would stall.
const maxComparedPause = 50 * time.Millisecond

// These are the reasons that a member logs when it can't run the automatic check for diverged states.
const (
	noDigest   = "the state saves itself, and has no method Digest"
	unmeasured = "the pause that a comparison would cause is unknown since the state was restored; the next snapshot measures it"
	longPause  = "that would hold up commands; keep large collections in a typed.Map, or use --verify"
	unstable   = "the codec or a method MarshalBinary gives different bytes for equal values, so " +
		"correct members would seem to have diverged; let it sort its maps"
	unanswerable = "the last attempt has failed"
)

// comparer decides when this member starts an automatic check that all members have the same state.
type comparer struct {
	// about is the average delay between a state change and the next check for diverged states. Zero disables the
	// checks.
	about time.Duration

	mu sync.Mutex
	// wait is the delay between a state change and this member's next check that all members have the same state. It is
	// the configured average delay, with a jitter of up to 50%.
	wait time.Duration
	// begin starts a comparison of the members' states when the timer fires. It is nil while the member is not running.
	begin func()
	// changed is true if the state has changed since the members last began to compare their states.
	changed bool
	timer   *time.Timer
	// said is the last logged reason for not comparing the members' states. It avoids logging the same reason
	// repeatedly.
	said string

	pause time.Duration // how long the last snapshot or digest blocked commands
	// ownDigest is how long the last call of the user's Digest method blocked commands.
	ownDigest time.Duration
	// restored is true while c.pause is only an upper bound, taken from the duration of the last restore. The next
	// snapshot measures how long commands are really blocked.
	restored bool
}

// CompareAfterChanges implements bridge.Machine.
func (m comparisons) CompareAfterChanges(about time.Duration) { m.comparer.about = about }

// startComparisons lets state changes schedule comparisons, until the member stops.
func (m comparisons) startComparisons() {
	if c := &m.comparer; c.about > 0 {
		// Derive a jitter from the group and member IDs, so that thousands of groups that change together don't all
		// compare their states at once.
		h := hashOf([]byte(string(m.member.Group()) + "/" + string(m.id)))
		wait := c.about/2 + time.Duration(binary.BigEndian.Uint64(h[:])%uint64(c.about))
		c.update(func() { c.wait, c.begin = wait, func() { m.member.Go(m.compare) } })
		context.AfterFunc(m.member.Life(), func() { c.update(func() { c.begin = nil }) })
	}
}

// update runs the callback under c.mu, and then starts or stops the timer for the next state comparison as needed.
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

// setChanged records whether the state has changed since the members last compared their states, and schedules or
// cancels the next comparison.
func (c *comparer) setChanged(changed bool) { c.update(func() { c.changed = changed }) }

// notePause records that a snapshot or a digest has blocked commands from the given time until now. ownDigest is true
// if that time was spent in the user's Digest method.
func (c *comparer) notePause(begun time.Time, ownDigest bool) {
	c.update(func() {
		if ownDigest {
			c.ownDigest = time.Since(begun)
		} else {
			c.pause, c.restored = time.Since(begun), false
		}
	})
}

// noteRestore records that a snapshot restore, which started at the given time, has finished. Its duration is used to
// estimate how long hashing the state would block commands.
func (c *comparer) noteRestore(begun time.Time) {
	c.update(func() { c.changed, c.pause, c.restored = true, time.Since(begun), true })
}

// compare runs a comparison of the members' states. If it can't, it logs why, and schedules another attempt.
func (m comparisons) compare() {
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

// hasUnstableEncoding reports whether the user's encoding is nondeterministic, as gob's is for maps. Members with equal
// states would then get different hashes, and seem to have diverged.
func (m comparisons) hasUnstableEncoding(ctx context.Context) (found bool) {
	t := &m.app.state
	if t.savesItself || (t.own == nil && t.packed.ReadsBack()) {
		return false
	}
	// Ignore a panic in the user's encoding code. Computing the state's digest will hit the same panic, and report it.
	defer func() { _ = recover() }()
	copied, err := m.decodedCopy(ctx)
	// Encode the state many times, to see whether the bytes depend on map iteration order. A few rounds are not enough,
	// because a small Go map iterates in the same order seven times out of eight.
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

// decodedCopy copies the state, except the contents of any [Map], by encoding and decoding it.
func (m comparisons) decodedCopy(ctx context.Context) (any, error) {
	state, err := snapshots(m).encode(pack.OmitZero)
	if err != nil {
		return nil, err
	}
	copied, err := m.app.state.decodeDraft(ctx, state.draft)
	if err != nil {
		return nil, err
	}
	// The function of Rebuild must not run beside a command.
	m.mu.Lock()
	defer m.mu.Unlock()
	return copied, m.app.state.tryDerive(copied)
}
