package rafttest_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

type (
	hotel struct {
		Guests typed.Map[string, guest]
		Wing   struct{ Rooms typed.Map[int, *room] }
		Keys   map[string]struct{}
		News   typed.Log[string]
		Suite  *room
		Count  int
		Cache  int `codec:"-"`
	}
	guest struct {
		Visits int
		Wishes []string
		Cards  map[string]struct{}
	}
	room struct {
		Holder, Code string
		Since        time.Time
		Cache        int `codec:"-"`
	}
	receipt struct {
		Room   *room
		Wishes []string
	}
	// visit is the body of the command "visit".
	visit func(h *hotel, e raft.Entry, ann guest, seven *room) (receipt, error)
)

var errBooked = errors.New("booked out")

// newHotel returns an application whose command "open" stores the guest "ann" and the room 7, and commands for it.
func newHotel(f visit, opts ...typed.Option) (machine func() fsm.StateMachine, commands [][]byte) {
	app := typed.New[hotel](append(opts, typed.NoRollback())...)
	open := typed.Command(app, "open", func(h *hotel, e raft.Entry, _ struct{}) (struct{}, error) {
		h.Guests.Set("ann", guest{1, []string{"tea", "quiet"}, map[string]struct{}{"gold": {}}})
		h.Wing.Rooms.Set(7, &room{Holder: "nobody", Code: "1234", Since: e.Time})
		return struct{}{}, nil
	})
	command := typed.Command(app, "visit", func(h *hotel, e raft.Entry, _ int) (receipt, error) {
		ann, _ := h.Guests.Get("ann")
		seven, open := h.Wing.Rooms.Get(7)
		if !open {
			return receipt{}, errors.New("closed")
		}
		return f(h, e, ann, seven)
	})
	return app.NewMachine, [][]byte{open.Encode(struct{}{}), command.Encode(1, typed.Key("k")), command.Encode(2)}
}

// testHotel applies the commands in a group, and returns what the test logs, and why it fails.
func testHotel(t *testing.T, f visit, then func(*rafttest.Group), opts ...rafttest.Option) (log, failure string) {
	machine, commands := newHotel(f)
	return testGroup(t, 1, machine, func(g *rafttest.Group) {
		for _, cmd := range commands {
			g.Apply(cmd)
		}
		then(g)
	}, opts...)
}

func testGroup(
	t *testing.T, members int, machine func() fsm.StateMachine, use func(*rafttest.Group), opts ...rafttest.Option,
) (log, failure string) {
	var notes noting
	test := failing{TB: &notes}
	synctest.Test(t, func(t *testing.T) {
		notes.TB = t
		done := make(chan struct{})
		go func() {
			defer close(done)
			use(rafttest.New(&test, members, machine, opts...))
		}()
		<-done
	})
	return notes.lines, test.message + notes.errors
}

func endsAtOnce(*rafttest.Group) {}

func forgetsSet(_ *hotel, _ raft.Entry, _ guest, seven *room) (receipt, error) {
	seven.Holder = "ann"
	return receipt{Room: seven}, nil
}

func failsHalfway(h *hotel, _ raft.Entry, _ guest, _ *room) (receipt, error) {
	h.Wing.Rooms.Set(7, &room{Holder: "nobody", Code: "0000"})
	return receipt{}, errBooked
}

const (
	forgottenSet  = `changes .Wing.Rooms[7].Holder from "nobody" to "ann" in a copy, and the change is lost`
	failedHalfway = `changes .Wing.Rooms[7].Code from "1234" to "0000", and then returns the error "booked out"`
)

func TestMistakesOfACommandAreReported(t *testing.T) {
	for want, f := range map[string]visit{
		forgottenSet:  forgetsSet,
		failedHalfway: failsHalfway,
		`.Guests["ann"].Wishes[1] from "quiet" to "view" in a copy`: func(_ *hotel, _ raft.Entry, ann guest, _ *room) (receipt, error) {
			ann.Wishes[1] = "view"
			return receipt{}, nil
		},
		`.Guests["ann"].Cards["gold"] from present to missing in a copy`: func(_ *hotel, _ raft.Entry, ann guest, _ *room) (receipt, error) {
			delete(ann.Cards, "gold")
			return receipt{}, nil
		},
		`.Wing.Rooms[7].Holder from "nobody" to "" in a copy`: func(h *hotel, _ raft.Entry, _ guest, _ *room) (receipt, error) {
			for _, r := range h.Wing.Rooms.All() {
				r.Holder = ""
			}
			return receipt{}, nil
		},
		`.Wing.Rooms[8].Code from "" to "after Set" in a copy`: func(h *hotel, _ raft.Entry, _ guest, _ *room) (receipt, error) {
			eight := &room{}
			h.Wing.Rooms.Set(8, eight)
			eight.Code = "after Set"
			return receipt{}, nil
		},
		`changes .Count from 0 to 1, and then`: func(h *hotel, _ raft.Entry, _ guest, _ *room) (receipt, error) {
			h.Count++
			return receipt{}, errBooked
		},
		`changes .Keys["ann"] from missing to present, and then`: func(h *hotel, _ raft.Entry, _ guest, _ *room) (receipt, error) {
			h.Keys["ann"] = struct{}{}
			return receipt{}, errBooked
		},
		`changes .News from the cursor 0-0 to the cursor 1-`: func(h *hotel, e raft.Entry, _ guest, _ *room) (receipt, error) {
			h.News.Append(e, "", "ann has come")
			return receipt{}, errBooked
		},
	} {
		log, failure := testHotel(t, f, (*rafttest.Group).SameState)
		report := log
		if strings.Contains(want, "in a copy") {
			report = failure
			require.Empty(t, log)
		} else {
			require.Empty(t, failure)
			require.Equal(t, 1, strings.Count(log, "WithStrictChecks"), log)
		}
		require.Contains(t, report, "(visit 1 with key")
		require.Contains(t, report, want)
	}
}

func TestCorrectCommandsGetNoNote(t *testing.T) {
	for name, f := range map[string]visit{
		"stores its change": func(h *hotel, _ raft.Entry, ann guest, _ *room) (receipt, error) {
			ann.Wishes[0] = "coffee"
			ann.Wishes = append(ann.Wishes, "view", "garage")
			h.Guests.Set("ann", ann)
			return receipt{}, nil
		},
		"refuses instead of storing": func(_ *hotel, _ raft.Entry, _ guest, seven *room) (receipt, error) {
			seven.Holder = "ann"
			return receipt{}, errBooked
		},
		"ignores the error of an Update": func(h *hotel, _ raft.Entry, _ guest, _ *room) (receipt, error) {
			_ = h.Wing.Rooms.Update(7, func(r **room) error {
				(*r).Holder = "ann"
				return errBooked
			})
			return receipt{}, nil
		},
		"hides a field from its caller": func(_ *hotel, _ raft.Entry, _ guest, seven *room) (receipt, error) {
			seven.Code = ""
			return receipt{Room: seven}, nil
		},
		"sorts for its caller": func(_ *hotel, _ raft.Entry, ann guest, _ *room) (receipt, error) {
			slices.Sort(ann.Wishes)
			return receipt{Wishes: ann.Wishes}, nil
		},
		"stores, and then edits its result": func(h *hotel, _ raft.Entry, _ guest, seven *room) (receipt, error) {
			seven.Holder = "ann"
			h.Wing.Rooms.Set(7, seven)
			seven.Code = "****"
			return receipt{Room: seven}, nil
		},
		"uses a value as a template": func(h *hotel, _ raft.Entry, _ guest, seven *room) (receipt, error) {
			for number := 8; number < 11; number++ {
				seven.Code = fmt.Sprint(number)
				h.Wing.Rooms.Set(number, seven)
			}
			return receipt{}, nil
		},
		"deletes the entry": func(h *hotel, _ raft.Entry, _ guest, seven *room) (receipt, error) {
			h.Wing.Rooms.Delete(7)
			seven.Holder = "the builders"
			return receipt{}, nil
		},
		"keeps the copy in another field": func(h *hotel, _ raft.Entry, _ guest, seven *room) (receipt, error) {
			seven.Holder, h.Suite = "ann", seven
			return receipt{}, nil
		},
		"changes what is not stored": func(_ *hotel, _ raft.Entry, _ guest, seven *room) (receipt, error) {
			seven.Cache++
			return receipt{}, nil
		},
		"fills a cache before it refuses": func(h *hotel, _ raft.Entry, _ guest, _ *room) (receipt, error) {
			h.Cache++
			return receipt{}, errBooked
		},
		"undoes its change before it refuses": func(h *hotel, _ raft.Entry, ann guest, _ *room) (receipt, error) {
			h.Guests.Delete("ann")
			h.Guests.Set("ann", ann)
			return receipt{}, errBooked
		},
	} {
		log, failure := testHotel(t, f, endsAtOnce, rafttest.WithStrictChecks())
		require.Empty(t, log+failure, name)
	}
}

func TestOnlyALostChangeFailsATestThatIsNotStrict(t *testing.T) {
	slow.Test(t)
	for want, f := range map[string]visit{forgottenSet: forgetsSet, failedHalfway: failsHalfway} {
		_, failure := testHotel(t, f, endsAtOnce, rafttest.WithStrictChecks())
		require.Contains(t, failure, want)
		for _, then := range []func(*rafttest.Group){
			(*rafttest.Group).SameState,
			func(g *rafttest.Group) {
				g.SameState()
				g.Chaos(1, time.Second)
			},
		} {
			log, failure := testHotel(t, f, then)
			require.Equal(t, want == forgottenSet, failure != "", failure)
			require.Equal(t, 1, strings.Count(log+failure, want), log+failure)

			_, failure = testHotel(t, f, then, rafttest.WithStrictChecks())
			require.Equal(t, 1, strings.Count(failure, want), failure)
		}
	}
}

func TestSimulateReportsCommandMistakes(t *testing.T) {
	slow.Test(t)
	for want, f := range map[string]visit{forgottenSet: forgetsSet, failedHalfway: failsHalfway} {
		machine, commands := newHotel(f)
		anyCommand := rafttest.WithCommands(func(r *rand.Rand) []byte { return commands[r.IntN(len(commands))] })
		var notes noting
		failure := rafttest.SimulatedWithLog(t, notes.Log, 1, machine, anyCommand)
		require.Equal(t, want == forgottenSet, failure != "", failure)
		require.Equal(t, 1, strings.Count(notes.lines+failure, want), notes.lines+failure)

		failure = rafttest.Simulated(t, 1, machine, anyCommand, rafttest.WithStrictChecks())
		require.Contains(t, failure, want)
		_, commandsShown, _ := strings.Cut(failure, "These commands are enough to show it:")
		require.Equal(t, 2, strings.Count(commandsShown, "\n  entry "), failure)
	}
}
