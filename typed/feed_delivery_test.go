package typed_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

// letter is an event that knows its place in the feed, and in its command.
type letter struct {
	Number        int
	Opens, Closes bool
	Text          string
}

type outbox struct {
	Count   int
	Letters typed.Log[letter]
}

// mailing is the argument of a command that appends several letters.
type mailing struct{ Letters, Bytes int }

var errTooMany = errors.New("the call is too large")

// mailer is a program with one delivery. It checks each call that its receiver gets.
type mailer struct {
	*typed.App[outbox]
	t       *testing.T
	post    *typed.CommandOf[mailing, int]
	letters *typed.FeedOf[letter]
	// accept returns the receiver's answer to a call.
	accept func(context.Context, []typed.Event[letter]) error

	mu sync.Mutex
	// delivered is the number of the last letter of any call that has succeeded.
	delivered int
	// parts counts the successful calls that have ended inside a command.
	parts int
}

func newMailer(t *testing.T, whole bool, accept func(context.Context, []typed.Event[letter]) error) *mailer {
	m := &mailer{App: typed.New[outbox](), t: t, accept: accept}
	m.post = typed.Command(m.App, "post", func(o *outbox, e raft.Entry, a mailing) (int, error) {
		// With so small a limit, the first parts of a command are dropped before the last are delivered.
		o.Letters.SetLimit(max(20<<10, a.Letters*a.Bytes))
		for i := range a.Letters {
			o.Count++
			o.Letters.Append(e, "", letter{o.Count, i == 0, i == a.Letters-1, strings.Repeat("x", a.Bytes)})
		}
		return o.Count, nil
	})
	m.letters = typed.Feed(m.App, "letters", func(o *outbox) *typed.Log[letter] { return &o.Letters })
	if whole {
		m.letters.DeliverWhole("mailer", m.send)
	} else {
		m.letters.Deliver("mailer", m.send)
	}
	return m
}

func (m *mailer) send(ctx context.Context, _ string, events []typed.Event[letter]) error {
	err := m.accept(ctx, events)
	m.mu.Lock()
	defer m.mu.Unlock()
	first, last := events[0].Value.Number, len(events)-1
	assert.LessOrEqual(m.t, first, m.delivered+1, "a call skips letters")
	for i, e := range events {
		if e.Value.Number != first+i || e.More != (i == last && !e.Value.Closes) {
			m.t.Errorf("event %d of %d is wrong: letter %d, More is %v", i, len(events), e.Value.Number, e.More)
		}
	}
	if err == nil {
		m.delivered = max(m.delivered, first+last)
		if events[last].More {
			m.parts++
		}
	}
	return err
}

func (m *mailer) progress() (delivered, parts int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.delivered, m.parts
}

// await waits until all letters up to a number are delivered, and returns how many calls have ended inside a command.
func (m *mailer) await(number int) (parts int) {
	m.t.Helper()
	for end := time.Now().Add(10 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		delivered, parts := m.progress()
		if delivered >= number {
			return parts
		}
		require.True(m.t, time.Now().Before(end), "%d of %d letters are delivered", delivered, number)
	}
}

func atMost(letters int) func(context.Context, []typed.Event[letter]) error {
	return func(_ context.Context, events []typed.Event[letter]) error {
		if len(events) > letters {
			return errTooMany
		}
		return nil
	}
}

// patient makes a long virtual time cheap.
var patient = rafttest.WithOptions(func(o *node.Options) { o.ElectionTimeout = 10 * time.Second })

func TestACommandThatIsTooLargeForItsReceiverIsSplit(t *testing.T) {
	var firstSent atomic.Int32
	for name, c := range map[string]struct {
		mailing
		accept func(context.Context, []typed.Event[letter]) error
	}{
		"each letter takes 100 ms": {mailing{1000, 0}, func(ctx context.Context, events []typed.Event[letter]) error {
			for _, e := range events {
				if e.Value.Number == 1 {
					firstSent.Add(1)
				}
				time.Sleep(100 * time.Millisecond)
				if ctx.Err() != nil {
					return ctx.Err()
				}
			}
			return nil
		}},
		"a proxy takes 1 MiB":  {mailing{600, 2000}, atMost(1 << 20 / 2000)},
		"an API takes ten":     {mailing{11, 0}, atMost(10)},
		"an API takes one":     {mailing{11, 0}, atMost(1)},
		"a large call crashes": {mailing{11, 0}, func(_ context.Context, e []typed.Event[letter]) error { _ = [5]int{}[len(e)]; return nil }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMailer(t, false, c.accept)
				n := leaderOf(rafttest.New(t, 1, m.NewMachine, quiet, patient))
				must(m.post.Do(t.Context(), n, c.mailing))
				parts := m.await(must(m.post.Do(t.Context(), n, mailing{Letters: 1})))
				require.Positive(t, parts)
			})
		})
	}
	require.EqualValues(t, 4, firstSent.Load(), "three times with its whole command, and once alone")
}

func TestAnOutageSplitsNoCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		m := newMailer(t, false, func(context.Context, []typed.Event[letter]) error {
			if down.Load() {
				return errDown
			}
			return nil
		})
		n := leaderOf(rafttest.New(t, 1, m.NewMachine, quiet, patient))
		for outage := 7 * time.Millisecond; outage < 5*time.Minute; outage += outage / 2 {
			down.Store(true)
			must(m.post.Do(t.Context(), n, mailing{Letters: 5}))
			last := must(m.post.Do(t.Context(), n, mailing{Letters: 3}))
			time.Sleep(outage)
			down.Store(false)
			require.Zero(t, m.await(last), "after an outage of %v", outage)
		}
	})
}

// hangsUntil returns a receiver whose calls are lost if they begin before a time, so that they wait for their deadline.
func hangsUntil(end *atomic.Pointer[time.Time]) func(context.Context, []typed.Event[letter]) error {
	return func(ctx context.Context, _ []typed.Event[letter]) error {
		if at := end.Load(); at != nil && time.Now().Before(*at) {
			<-ctx.Done()
		}
		return ctx.Err()
	}
}

func TestCallsThatHangSplitNoCommandOfAnAcceptedSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var end atomic.Pointer[time.Time]
		m := newMailer(t, false, hangsUntil(&end))
		n := leaderOf(rafttest.New(t, 1, m.NewMachine, quiet, patient))
		m.await(must(m.post.Do(t.Context(), n, mailing{Letters: 5, Bytes: 10})))
		for outage := 30 * time.Second; outage < 12*time.Minute; outage += time.Minute {
			end.Store(new(time.Now().Add(outage)))
			last := must(m.post.Do(t.Context(), n, mailing{Letters: 5}))
			time.Sleep(outage)
			require.Zero(t, m.await(last), "after an outage of %v", outage)
		}
	})
}

func TestAFirstEventThatFailsAloneDelaysTheNextSplit(t *testing.T) {
	for outage := 4 * time.Minute; outage < 15*time.Minute; outage += time.Minute {
		synctest.Test(t, func(t *testing.T) {
			var end atomic.Pointer[time.Time]
			m := newMailer(t, false, hangsUntil(&end))
			n := leaderOf(rafttest.New(t, 1, m.NewMachine, quiet, patient))
			end.Store(new(time.Now().Add(outage)))
			last := must(m.post.Do(t.Context(), n, mailing{Letters: 5}))
			time.Sleep(outage)
			require.Zero(t, m.await(last), "after an outage of %v", outage)
		})
	}
}

func TestACommandIsSplitAfterItsReceiverHasLoweredItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit, refused atomic.Int32
		limit.Store(20)
		m := newMailer(t, false, func(_ context.Context, events []typed.Event[letter]) error {
			if len(events) <= int(limit.Load()) {
				return nil
			}
			refused.Add(1)
			return errTooMany
		})
		n := leaderOf(rafttest.New(t, 1, m.NewMachine, quiet, patient))
		m.await(must(m.post.Do(t.Context(), n, mailing{Letters: 20, Bytes: 10})))
		limit.Store(10)
		for _, want := range []int32{12, 3} {
			m.await(must(m.post.Do(t.Context(), n, mailing{Letters: 11})))
			require.Equal(t, want, refused.Swap(0))
		}
	})
}

func TestDeliverWholeNeverSplits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit atomic.Int32
		limit.Store(10)
		m := newMailer(t, true, func(ctx context.Context, events []typed.Event[letter]) error {
			assert.True(t, events[0].Value.Opens && events[len(events)-1].Value.Closes)
			return atMost(int(limit.Load()))(ctx, events)
		})
		n := leaderOf(rafttest.New(t, 1, m.letters.WithDelivery(m.NewMachine, "mailer", m.send), quiet, patient))
		must(m.post.Do(t.Context(), n, mailing{Letters: 11}))
		time.Sleep(5 * time.Minute)
		require.Contains(t, warning(n, "delivery-behind"), errTooMany.Error())

		limit.Store(11)
		require.Zero(t, m.await(11))
	})
}

func TestASplitCommandContinuesAfterARestartFromASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var restarted atomic.Bool
		m := newMailer(t, false, func(ctx context.Context, events []typed.Event[letter]) error {
			first := events[0].Value.Number
			assert.False(t, restarted.Load() && first <= 500, "letter %d comes again", first)
			if first > 500 && !restarted.Load() {
				return errDown
			}
			return atMost(10)(ctx, events)
		})
		g := rafttest.New(t, 1, m.NewMachine, quiet)
		must(m.post.Do(t.Context(), leaderOf(g), mailing{Letters: 1000}))
		last := must(m.post.Do(t.Context(), leaderOf(g), mailing{Letters: 1}))
		m.await(500)
		time.Sleep(time.Second)
		must(leaderOf(g).Snapshot(t.Context()))
		g.PowerLoss()
		restarted.Store(true)
		g.Restart("n1")
		m.await(last)
	})
}

// The receiver takes ten letters in a call and fails at random, while leaders crash or are cut off.
func TestLargeCommandsAreDeliveredThroughFaults(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				faults, failures := rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 1))
				m := newMailer(t, false, func(ctx context.Context, events []typed.Event[letter]) error {
					time.Sleep(50 * time.Millisecond)
					mu.Lock()
					defer mu.Unlock()
					if failures.IntN(8) == 0 {
						return errDown
					}
					return atMost(10)(ctx, events)
				})
				g, last := rafttest.New(t, 3, m.NewMachine, quiet), 0
				for range 8 {
					key := typed.Key(fmt.Sprint(last))
					last = must(m.post.Do(t.Context(), leaderOf(g), mailing{Letters: 1 + faults.IntN(100)}, key))
					time.Sleep(time.Duration(faults.Int64N(int64(2 * time.Second))))
					leader := g.Leader()
					if faults.IntN(2) == 0 {
						g.Crash(leader)
						g.Restart(leader)
					} else {
						g.Partition([]raft.PeerID{leader})
						time.Sleep(3 * time.Second)
						g.Heal()
					}
				}
				require.Positive(t, m.await(last))
			})
		})
	}
}
