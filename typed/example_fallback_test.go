package typed_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Tally counts votes.
type Tally struct{ Votes typed.Map[string, int] }

// Vote is the command of the first release.
func (t *Tally) Vote(_ raft.Entry, choice string) (int, error) {
	votes, _ := t.Votes.Get(choice)
	t.Votes.Set(choice, votes+1)
	return votes + 1, nil
}

type Ballot struct {
	Choice string
	Weight int
}

// Cast replaces Vote in the second release.
func (t *Tally) Cast(_ raft.Entry, b Ballot) (int, error) {
	votes, _ := t.Votes.Get(b.Choice)
	t.Votes.Set(b.Choice, votes+b.Weight)
	return votes + b.Weight, nil
}

func ExampleFallback() {
	tally := typed.New[Tally](typed.Isolated())
	vote := typed.Command(tally, "vote", (*Tally).Vote)
	cast := typed.Command(tally, "cast", (*Tally).Cast, typed.Since(2),
		typed.Fallback(vote,
			func(b Ballot) (string, bool) { return b.Choice, b.Weight == 1 },
			func(votes int) int { return votes }))

	// This group stays at version 0, as a group does until its last member is upgraded.
	ctx := context.Background()
	n, stop := start(tally.NewMachine())
	defer stop()

	fmt.Println(cast.Do(ctx, n, Ballot{"yes", 1})) // sent as "vote"

	_, err := cast.Do(ctx, n, Ballot{"yes", 5}) // "vote" can't express this
	fmt.Println(errors.Is(err, raft.ErrVersion))
	// Output:
	// 1 <nil>
	// true
}
