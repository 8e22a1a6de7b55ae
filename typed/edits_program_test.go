package typed_test

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"reflect"
	"strings"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// This file builds the releases for TestEditsCostAtMostTheCanary. The program keeps chores.

type (
	chores[K comparable, V any] struct {
		Tally choreTally
		All   typed.Map[K, V]
	}
	// choreTally counts the commands, and hashes their results.
	choreTally struct{ Commands, Hash uint64 }

	choreKey        struct{ Day, Hour int }
	swappedChoreKey struct{ Hour, Day int }

	plainChore[W, N any] struct {
		Worker       W
		Team, Serial string
		Tries        N
	}
	longerChore struct {
		Worker, Team, Serial, Alias string
		Tries                       int64
	}
	shorterChore struct{ Worker, Team, Serial string }

	// choreOrder adds the chore with the given ID. If the ID is 0, it deletes the first chore of the worker instead.
	choreOrder struct {
		ID           int
		Worker, Team string
	}
	longerChoreOrder struct {
		ID           int
		Worker, Team string
		Urgent       bool
	}
	retypedChoreOrder struct {
		ID           float64
		Worker, Team string
	}
)

func (t choreTally) after(result int) choreTally {
	return choreTally{t.Commands + 1, t.Hash*31 + uint64(result)}
}

// choreSource stands for the source code of a release.
type choreSource struct {
	// types is a position in choreTypes.
	types int
	// declared is the definition of the index "lookup", or "" if there is none. The command is written for the definition
	// assumed, with which it has the same effect as without an index.
	declared, assumed string
	// unique is the definition of a unique index, or "".
	unique                    string
	longerOrder, retypedOrder bool
}

var choreTypes = []func(choreSource) choreRelease{
	buildChores[choreKey, plainChore[string, int32]],
	buildChores[choreKey, plainChore[string, int64]],
	buildChores[choreKey, longerChore],
	buildChores[choreKey, shorterChore],
	buildChores[choreKey, plainChore[*string, int64]],
	buildChores[swappedChoreKey, plainChore[string, int64]],
}

// edited returns the source after one random edit, which may be right or wrong.
func (s choreSource) edited(r *rand.Rand) choreSource {
	oneOf := func(all ...string) string { return all[r.IntN(len(all))] }
	next := s
	for next == s {
		switch r.IntN(9) {
		case 0, 1, 2:
			next.types = r.IntN(len(choreTypes))
		case 3, 4, 5:
			next.declared = oneOf("", "", "Worker", "Worker if set", "Team")
			if s.declared == "" || next.declared == "" {
				next.assumed = next.declared
			}
		case 6:
			next.unique = oneOf("", "Serial", "Alias if set")
		case 7:
			next.longerOrder = true
		case 8:
			next.retypedOrder = true
		}
		if next.types == 2 && s.types < 2 {
			next.unique = oneOf("Alias", "Alias if set")
		}
	}
	return next
}

type choreRelease struct {
	machine func() fsm.StateMachine
	order   func(context.Context, typed.Target, longerChoreOrder, string) (int, error)
	tally   *typed.QueryOf[none, choreTally]
}

func (r choreRelease) NewMachine() fsm.StateMachine { return r.machine() }

func (s choreSource) build() choreRelease { return choreTypes[s.types](s) }

func buildChores[K comparable, V any](source choreSource) choreRelease {
	type state = chores[K, V]
	app := typed.New[state]()
	declare := func(name, definition string, opts ...typed.Option) *typed.IndexOf[string, state, K, V] {
		field, ifSet := strings.CutSuffix(definition, " if set")
		if _, exists := reflect.TypeFor[V]().FieldByName(field); !exists {
			return nil
		}
		if ifSet {
			opts = append(opts, typed.Where(field))
		}
		return typed.Index[string](app, name, func(s *state) *typed.Map[K, V] { return &s.All }, field, opts...)
	}
	lookup := declare("lookup", source.declared)
	declare("unique", source.unique, typed.Unique())
	if _, isLonger := any(new(V)).(*longerChore); isLonger {
		// rafttest.Schema accepts a new field only with a new command.
		typed.Command(app, "alias", func(*state, raft.Entry, none) (none, error) { return none{}, nil })
	}

	candidates := func(s *state, worker string) iter.Seq2[K, V] {
		if source.assumed == "Worker" || (source.assumed == "Worker if set" && worker != "") {
			return lookup.Range(s, typed.Equal(worker))
		}
		return s.All.All()
	}
	run := func(s *state, o choreOrder) (id int, _ error) {
		defer func() { s.Tally = s.Tally.after(id) }()
		if o.ID != 0 {
			s.All.Set(recast[K](choreKey{o.ID / 4, o.ID % 4}), recast[V](storedChore{o.Worker, o.Team, fmt.Sprint(o.ID), 1}))
			return o.ID, nil
		}
		for key, value := range candidates(s, o.Worker) {
			if recast[storedChore](value).Worker == o.Worker {
				s.All.Delete(key)
				at := recast[choreKey](key)
				return at.Day*4 + at.Hour, nil
			}
		}
		return 0, nil
	}
	release := choreRelease{machine: app.NewMachine}
	release.tally = typed.Query(app, "tally", func(s *state, _ none) (choreTally, error) { return s.Tally, nil })
	switch {
	case source.retypedOrder:
		release.order = registerChoreOrder[retypedChoreOrder](app, run)
	case source.longerOrder:
		release.order = registerChoreOrder[longerChoreOrder](app, run)
	default:
		release.order = registerChoreOrder[choreOrder](app, run)
	}
	return release
}

func registerChoreOrder[A, S any](
	app *typed.App[S], run func(*S, choreOrder) (int, error),
) func(context.Context, typed.Target, longerChoreOrder, string) (int, error) {
	order := typed.Command(app, "order", func(s *S, _ raft.Entry, a A) (int, error) { return run(s, recast[choreOrder](a)) })
	return func(ctx context.Context, to typed.Target, o longerChoreOrder, key string) (int, error) {
		return order.Do(ctx, to, recast[A](o), typed.Key(key))
	}
}

// storedChore can be recast to the values of all releases. An empty Worker becomes a nil pointer.
type storedChore struct {
	Worker       string `json:",omitempty"`
	Team, Serial string
	Tries        int
}

// recast copies the fields that two structs have in common.
func recast[To, From any](from From) (to To) {
	err := json.Unmarshal(must(json.Marshal(from)), &to)
	return must(to, err)
}
