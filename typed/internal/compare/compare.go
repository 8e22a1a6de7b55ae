// Package compare schedules automatic checks that all members have the same state. Package service enables them.
//
// Only a state change starts the timer for a check, so an idle group stays idle. Every member runs a timer, so a leader
// change delays nothing. The first timer to fire starts the check, which cancels the others.
package compare

import (
	"context"
	"encoding/binary"
	"log/slog"
	"sync"
	"time"

	"github.com/jraft-go/jraft/typed/internal/wire"
)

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

// Comparer decides when this member starts an automatic check that all members have the same state.
type Comparer struct {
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

// Member is all that a [Comparer] may ask of its member.
type Member interface {
	// Life returns a context that is canceled when the member stops.
	Life() context.Context
	// Go runs f in a goroutine, unless the member has stopped.
	Go(f func())
	// Logger returns the member's logger.
	Logger() *slog.Logger
	// HasPeers reports whether the group still exists, and has other members.
	HasPeers() bool
	// Digests reports whether the state can be hashed.
	Digests() bool
	// HasUnstableEncoding reports whether equal states may have different hashes.
	HasUnstableEncoding(ctx context.Context) bool
	// Verify makes the members compare their states.
	Verify(ctx context.Context) error
}

// Enable sets the average delay between a state change and the next check. Call it before the member starts.
func (c *Comparer) Enable(about time.Duration) { c.about = about }

// Start lets state changes schedule comparisons, until the member stops. The name identifies the member and its group.
func (c *Comparer) Start(m Member, name string) {
	if c.about <= 0 {
		return
	}
	// Derive a jitter from the name, so that thousands of groups that change together don't all compare their states
	// at once.
	h := wire.HashOf([]byte(name))
	wait := c.about/2 + time.Duration(binary.BigEndian.Uint64(h[:])%uint64(c.about))
	begin := func() { m.Go(func() { c.compare(m) }) }
	c.update(func() { c.wait, c.begin = wait, begin })
	context.AfterFunc(m.Life(), func() { c.update(func() { c.begin = nil }) })
}

// update runs the callback under c.mu, and then starts or stops the timer for the next state comparison as needed.
func (c *Comparer) update(change func()) {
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

// SetChanged records whether the state has changed since the members last compared their states, and schedules or
// cancels the next comparison.
func (c *Comparer) SetChanged(changed bool) { c.update(func() { c.changed = changed }) }

// NotePause records that a snapshot or a digest has blocked commands from the given time until now. ownDigest is true
// if that time was spent in the user's Digest method.
func (c *Comparer) NotePause(begun time.Time, ownDigest bool) {
	c.update(func() {
		if ownDigest {
			c.ownDigest = time.Since(begun)
		} else {
			c.pause, c.restored = time.Since(begun), false
		}
	})
}

// NoteRestore records that a snapshot restore, which started at the given time, has finished. Its duration is used to
// estimate how long hashing the state would block commands.
func (c *Comparer) NoteRestore(begun time.Time) {
	c.update(func() { c.changed, c.pause, c.restored = true, time.Since(begun), true })
}

// compare runs a comparison of the members' states. If it can't, it logs why, and schedules another attempt.
func (c *Comparer) compare(m Member) {
	c.SetChanged(false)
	if !m.HasPeers() {
		return
	}
	ctx, cancel := context.WithTimeout(m.Life(), max(c.about, time.Minute))
	defer cancel()
	var pause time.Duration
	var restored bool
	c.update(func() { pause, restored = max(c.pause, c.ownDigest), c.restored })

	var why string
	var err error
	switch {
	case !m.Digests():
		why = noDigest
	case pause > maxComparedPause && restored:
		why = unmeasured
	case pause > maxComparedPause:
		why = longPause
	case m.HasUnstableEncoding(ctx):
		why = unstable
	default:
		if err = m.Verify(ctx); err != nil {
			why = unanswerable
		}
	}
	var said string
	c.update(func() { said, c.said, c.changed = c.said, why, c.changed || why != "" })
	switch log := m.Logger(); {
	case why == said || m.Life().Err() != nil:
	case why == "":
		log.Info("typed: the members' states are compared again")
	case err != nil:
		log.Warn("typed: the members' states are not compared: "+why, "error", err)
	default:
		log.Warn("typed: the members' states are not compared: "+why, "pause", pause)
	}
}
