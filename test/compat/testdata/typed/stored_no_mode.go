package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

const (
	// stateFile has the Reading at the end of the last round, as JSON.
	stateFile = "state.json"
	// halfDoneCommands is the number of commands in round 0 that have changed the state, and then failed.
	halfDoneCommands = 6
)

var voters = []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}

// halfDone changes two Maps, a Log and plain fields, and then returns an error.
var halfDone = typed.Command(app, "half-done", func(s *Store, e raft.Entry, counter string) (Reading, error) {
	_, _ = s.Increment(e, Increment{counter, century})
	return Reading{}, errors.New("it is half done")
})

// main checks what the earlier rounds have stored, adds a round, and leaves the directories as after a crash.
//
//	stored DIR N    where N is the number of earlier rounds
//
// Release 15 has run round 0, with neither typed.Atomic nor typed.Isolated. There a command that fails keeps its
// changes, so every replay must keep them too. Round 0 has three pairs of such commands, each with and without a key. n1
// has the first pair in its snapshot, n2 has all pairs only in its log, and n3 lacks the last pair.
func main() {
	rounds, cancel := begin()
	defer cancel()
	var members []*node.Node
	for _, p := range voters {
		members = append(members, must(node.Start(node.Options{
			ID: p.ID, Cluster: "golden", Dir: string(p.ID), Peers: voters, Transport: network.Transport(p.Addr),
			StateMachine: app.NewMachine(), Version: app.Version(), ElectionTimeout: 300 * time.Millisecond,
		})))
	}
	if rounds == 0 {
		addHalfDoneCommands(members[0], members[2])
	} else {
		verify(members)
	}

	until(func() error {
		_, err := increment.Do(ctx, members[0], Increment{"whole", century}, typed.Key(fmt.Sprint("round", rounds)))
		return err
	})
	got := readState(members[1])
	check(expect(got.Count == halfDoneCommands && got.Increments == halfDoneCommands+rounds+1, "the state is %+v", got))
	check(os.WriteFile(stateFile, must(json.Marshal(got)), 0o600))
}

func addHalfDoneCommands(n1, n3 *node.Node) {
	addPair := func(pair int) {
		readState(n1)
		_, err := halfDone.Do(ctx, n1, "half")
		check(expect(isHalfDone(err), "the command gives %v", err))
		sendWithKey(n1, pair)
		readState(n1)
	}
	addPair(0)
	until(func() error { _, err := n1.Snapshot(ctx); return err })
	addPair(1)
	readState(n3)
	check(n3.Stop(ctx))
	addPair(2)
}

// verify requires every member to have the state of the last round, also after a retry of each key.
func verify(members []*node.Node) {
	var want Reading
	check(json.Unmarshal(must(os.ReadFile(stateFile)), &want))
	for _, n := range members {
		got := readState(n)
		check(expect(got == want, "the state is %+v, not %+v", got, want))
		for pair := range halfDoneCommands / 2 {
			sendWithKey(n, pair)
		}
		got = readState(n)
		check(expect(got == want, "after the retries the state is %+v, not %+v", got, want))
	}
	until(func() error {
		v, err := members[0].Verify(ctx)
		check(expect(len(v.Diverged)+len(v.Disputed) == 0, "the states differ: %+v", v))
		return err
	})
}

// sendWithKey requires the command's own error for the key of a pair.
func sendWithKey(n *node.Node, pair int) {
	until(func() error {
		_, err := halfDone.Do(ctx, n, "half", typed.Key(fmt.Sprint("pair", pair)))
		return expect(isHalfDone(err), "the command with a key gives %v", err)
	})
}

func isHalfDone(err error) bool {
	return err != nil && strings.Contains(err.Error(), "it is half done")
}

// readState returns the summary of the state, with the counter that only halfDone increments.
func readState(n *node.Node) (got Reading) {
	until(func() (err error) { got, err = read.Do(ctx, n, "half"); return err })
	return got
}
