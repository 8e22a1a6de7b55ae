package demo

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// check compares what the clients were told with the state of each member. It knows nothing about
// Raft. All clients have stopped, and increments are by 1.
func check(acks []ack, members map[string]int64) error {
	if len(acks) == 0 || len(members) == 0 {
		return errors.New("nothing to check: no increment was acknowledged, or no member answered")
	}
	var errs []error
	for id, total := range members {
		switch acked := int64(len(acks)); {
		case total < acked:
			errs = append(errs, fmt.Errorf("%s lost increments: %d were acknowledged, it has %d", id, acked,
				total))
		case total > acked:
			errs = append(errs, fmt.Errorf("%s applied increments twice: %d were acknowledged, it has %d",
				id,
				acked, total))
		}
	}
	return errors.Join(append(errs, checkOrder(acks))...)
}

// checkOrder checks the acknowledgements against each other. Their totals must be exactly 1, 2, 3 and so on, which
// shows that no increment was lost or applied twice. The order of the totals must also agree with real time: an
// increment that was sent after another was acknowledged must have a higher total. For a counter, these two conditions
// are linearizability.
func checkOrder(acks []ack) error {
	acks = slices.SortedFunc(slices.Values(acks),
		func(a, b ack) int { return cmp.Compare(a.total, b.total) })
	for i, a := range acks {
		if a.total != int64(i)+1 {
			return fmt.Errorf("increment %d was answered with the total %d", i+1, a.total)
		}
	}
	// Walk from the highest total to the lowest. earliest is the earliest acknowledgement time seen so far.
	earliest := acks[len(acks)-1].acked
	for _, a := range slices.Backward(acks) {
		if a.sent > earliest {
			return fmt.Errorf("not linearizable: increment %d was sent after a later one was acknowledged",
				a.total)
		}
		earliest = min(earliest, a.acked)
	}
	return nil
}
