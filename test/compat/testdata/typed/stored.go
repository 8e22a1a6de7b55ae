package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Each round makes four increments. Three of their timers expire, the last one at the start of the next round.
const incrementsPerRound, eventsPerRound = 4, 7

// cursorFile has the cursor after the last event that was delivered.
const cursorFile = "cursor"

var (
	voters = []raft.Peer{
		{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "w", Addr: "w:1", Priority: raft.Witness},
	}
	inbox receiver
)

// main checks what the earlier rounds have stored, adds a round, and leaves the directories as after a crash.
//
//	stored DIR N    where N is the number of earlier rounds
//
// After a round, the snapshots and the logs both have changes of the Maps, events, and the progress of the delivery.
// One timer is overdue, and others are due in a century. The newest event is not delivered. Its increment was made
// while n2 was down, so only n1 and the witness have that entry.
func main() {
	rounds, cancel := begin()
	defer cancel()
	if rounds > 0 {
		inbox.received = rounds*eventsPerRound - 2
		inbox.receivedEarlier, inbox.limit = inbox.received, inbox.received
	}
	changes.Deliver("receiver", inbox.receive)

	n2, witness := start(voters[1]), start(voters[2])
	if rounds > 0 {
		verify(n2, rounds) // The witness must supply the entries that n2 lacks.
	}
	n1 := start(voters[0])
	if rounds > 0 {
		verify(n1, rounds)
		until(func() error {
			v, err := n1.Verify(ctx)
			check(expect(len(v.Diverged)+len(v.Disputed) == 0, "the states differ: %+v", v))
			return err
		})
	}
	addRound(n1, n2, witness, rounds)
}

func start(p raft.Peer) *node.Node {
	n, err := node.Start(node.Options{
		ID: p.ID, Cluster: "golden", Dir: string(p.ID), Peers: voters, Transport: network.Transport(p.Addr),
		StateMachine: app.NewMachine(), Witness: p.Priority == raft.Witness, ElectionTimeout: 300 * time.Millisecond,
	})
	check(err)
	return n
}

// verify requires a member to have all that the earlier rounds have stored, and the overdue alarm to ring.
func verify(n *node.Node, rounds uint64) {
	increments, events := rounds*incrementsPerRound, rounds*eventsPerRound
	got := awaitEvents(n, events)
	check(expect(got.Count == increments && got.Expired == increments-rounds && got.Timers == int(rounds),
		"after %d rounds the state is %+v", rounds, got))
	for i := range increments {
		add(n, i+1) // This is a retry, which must get the first result.
	}

	cursor, err := os.ReadFile(cursorFile)
	check(err)
	want := fmt.Sprint([]string{fmt.Sprint("incremented/c ", events-1), fmt.Sprint("expired/c ", events)})
	until(func() error {
		var seen []string
		for batch, err := range changes.Follow(ctx, n, "", typed.Cursor(cursor)) {
			check(expect(!errors.Is(err, typed.ErrCursor), "the stored cursor is refused: %v", err))
			if err != nil {
				return err
			}
			for _, e := range batch.Events {
				seen = append(seen, fmt.Sprint(e.Key, " ", e.Value.Serial))
			}
			if len(seen) >= 2 {
				break
			}
		}
		check(expect(fmt.Sprint(seen) == want, "the events after the stored cursor are %v, not %v", seen, want))
		return nil
	})
}

func addRound(n1, n2, witness *node.Node, rounds uint64) {
	increments, events := rounds*incrementsPerRound, rounds*eventsPerRound
	add(n1, increments+1)
	add(n2, increments+2)
	awaitEvents(n1, events+3)
	inbox.acceptUpTo(events + 2)
	for _, n := range []*node.Node{n1, n2} {
		awaitEvents(n, events+3)
		until(func() error { _, err := n.Snapshot(ctx); return err })
	}
	until(func() error { _, err := witness.Snapshot(ctx); return err })

	add(n1, increments+3)
	awaitEvents(n2, events+5)
	check(os.WriteFile(cursorFile, []byte(awaitEvents(n1, events+5).End), 0o600))

	check(n2.Stop(ctx))
	alarmIsOff.Store(true)
	add(n1, increments+4)
	inbox.acceptUpTo(events + 5)
}

// add increments the counter to count, with an idempotency key that is the same in every run. The first timer of a
// round stays pending.
func add(n *node.Node, count uint64) {
	delay := -century
	if count%incrementsPerRound == 1 {
		delay = century
	}
	var got Reading
	until(func() (err error) {
		got, err = increment.Do(ctx, n, Increment{"c", delay}, typed.Key(fmt.Sprint(count)))
		return err
	})
	check(expect(got.Count == count, "increment %d gives %+v", count, got))
}

// awaitEvents waits until the state has exactly that many events.
func awaitEvents(n *node.Node, events uint64) (got Reading) {
	until(func() (err error) {
		if got, err = read.Do(ctx, n, "c"); err != nil {
			return err
		}
		check(expect(got.Events <= events, "the state is %+v, with more than %d events", got, events))
		return expect(got.Events == events, "the state is %+v, with fewer than %d events", got, events)
	})
	return got
}

// receiver accepts the feed's deliveries. Its numeric fields are serial numbers of events.
type receiver struct {
	mu sync.Mutex
	// receivedEarlier is the last event that an earlier round has received. The group has stored that progress.
	receivedEarlier uint64
	// received is the last event that was accepted, and limit the last one that may be.
	received, limit uint64
	// refused is the first event of the last batch that was refused.
	refused uint64
}

func (r *receiver) receive(_ context.Context, _ string, events []typed.Event[Change]) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	first, last := events[0].Value.Serial, events[len(events)-1].Value.Serial
	check(expect(first > r.receivedEarlier, "event %d is delivered again: the stored progress is lost", first))
	check(expect(first <= r.received+1 && last-first+1 == uint64(len(events)),
		"the delivery has a gap: after event %d come %+v", r.received, events))
	if last > r.limit {
		r.refused = first
		return errors.New("the receiver takes no more events for now")
	}
	r.received = max(r.received, last)
	return nil
}

// acceptUpTo raises the limit, and waits until the group has stored that all events up to it are delivered. That is
// so once the leader offers a batch that begins with the next event.
func (r *receiver) acceptUpTo(limit uint64) {
	until(func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.limit = limit
		return expect(r.refused == limit+1, "the delivery is at event %d, not at %d", r.received, limit)
	})
}
