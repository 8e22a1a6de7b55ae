package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/typed"
)

// ledgerFile has the ledger, as JSON.
const ledgerFile = "ledger.json"

// ledger is what the clients of all earlier rounds were told.
type ledger struct {
	Claims []storedClaim
	// Last is the state at the end of the last round, and at the time of its backup.
	Last Reading
}

type storedClaim struct {
	// Name is the counter, and the idempotency key.
	Name    string
	Expires time.Time
	Result  Reading
}

var voters = []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}

// main checks what the earlier rounds have stored, adds a round, and leaves the directories as after a crash.
//
//	stored DIR N    where N is the number of earlier rounds
//
// The group of n1, n2 and n3 gets atomic commands that succeed, fail and panic, with keys that expire early. n3 takes
// no snapshot, so it replays all entries that the others restore.
//
// Round N also leaves a held backup of that group, and three groups of one member that were imported from the backup.
// "imported-N" has only the import and a log, "saved-N" has a snapshot of its own, and "released-N" has its release in
// the log. The first two have an overdue timer.
func main() {
	rounds, cancel := begin()
	defer cancel()
	// Without the alarm, the group's state changes only by the commands of this program.
	alarmIsOff.Store(true)
	var members []*node.Node
	for _, p := range voters {
		members = append(members, start(memberOptions(p, voters)))
	}
	var l ledger
	if rounds > 0 {
		check(json.Unmarshal(must(os.ReadFile(ledgerFile)), &l))
		l.verify(members)
	}
	earlier := l.Last

	l.addCommands(members)
	for _, n := range members[:2] {
		readState(n)
		until(func() error { _, err := n.Snapshot(ctx); return err })
	}
	l.addCommands(members)
	l.Last = readState(members[0])
	check(os.WriteFile(ledgerFile, must(json.Marshal(l)), 0o600))
	// A backup may take a snapshot on n1, but n2 keeps the newest commands only in its log.
	var backup bytes.Buffer
	until(func() error { backup.Reset(); _, err := members[0].Backup(ctx, &backup); return err })
	held := must(io.ReadAll(must(snapshot.HoldExport(&backup))))
	check(os.WriteFile(fmt.Sprint("backup-", rounds), held, 0o600))
	for _, n := range members {
		readState(n)
	}

	alarmIsOff.Store(false)
	if rounds > 0 {
		verifyCopies(rounds-1, earlier)
	}
	addCopies(rounds)
}

func memberOptions(p raft.Peer, peers []raft.Peer) node.Options {
	return node.Options{
		ID: p.ID, Cluster: "golden", Dir: string(p.ID), Peers: peers, Transport: network.Transport(p.Addr),
		StateMachine: app.NewMachine(), Version: app.Version(), ElectionTimeout: 300 * time.Millisecond,
	}
}

func start(o node.Options) *node.Node { return must(node.Start(o)) }

// readState returns the summary of the state, with the counter that only failed commands increment.
func readState(n *node.Node) (got Reading) {
	until(func() (err error) { got, err = read.Do(ctx, n, "slips"); return err })
	check(expect(got.Count == 0, "a failed command has left a change: %+v", got))
	return got
}

// verify requires every member to have the state of the last round, and no retry of a claim to run again.
func (l *ledger) verify(members []*node.Node) {
	for _, n := range members {
		for _, c := range l.Claims {
			until(func() error {
				got, err := claim.Do(ctx, n, c.Name, typed.ExpiringKey(c.Name, c.Expires))
				if err != nil && time.Now().After(c.Expires) && strings.Contains(err.Error(), "expired") {
					return nil
				}
				check(expect(err != nil || got == c.Result, "a retry gives %+v, not %+v", got, c.Result))
				return err
			})
		}
		got := readState(n)
		check(expect(got == l.Last, "the state is %+v, not %+v", got, l.Last))
	}
	until(func() error {
		v, err := members[0].Verify(ctx)
		check(expect(len(v.Diverged)+len(v.Disputed) == 0, "the states differ: %+v", v))
		return err
	})
}

// addCommands sends each kind of command through each member.
func (l *ledger) addCommands(members []*node.Node) {
	for _, n := range members {
		// An expiring key is an ordinary one until all members are known to understand it, so repeat this command.
		until(func() error {
			_, err := slip.Do(ctx, n, "error", typed.ExpiringKey(fmt.Sprint(time.Now().UnixNano()), time.Unix(1, 0)))
			return failedWith(err, "expired")
		})
		for kind, want := range map[string]string{"error": "slipped", "long-error": "slipped", "panic": "would panic"} {
			until(func() error { _, err := slip.Do(ctx, n, kind); return failedWith(err, want) })
		}

		c := storedClaim{Name: fmt.Sprint("claim-", len(l.Claims)), Expires: time.Now().Add(30 * time.Minute)}
		for range 2 { // The retry would panic if it ran.
			until(func() (err error) {
				c.Result, err = claim.Do(ctx, n, c.Name, typed.ExpiringKey(c.Name, c.Expires))
				return err
			})
		}
		l.Claims = append(l.Claims, c)
	}
}

// failedWith returns nil if err has the wanted text. It ends the program if err is nil.
func failedWith(err error, want string) error {
	check(expect(err != nil, "a command has succeeded that must fail with %q", want))
	if !strings.Contains(err.Error(), want) {
		return err
	}
	return nil
}

// copyOptions describes the only member of a group that is imported from a backup.
func copyOptions(kind string, round uint64) node.Options {
	name := fmt.Sprint(kind, "-", round)
	p := raft.Peer{ID: raft.PeerID(name), Addr: name + ":1"}
	return memberOptions(p, []raft.Peer{p})
}

func importCopy(kind string, round uint64) *node.Node {
	o := copyOptions(kind, round)
	must(node.Import(o, bytes.NewReader(must(os.ReadFile(fmt.Sprint("backup-", round))))))
	return start(o)
}

func addCopies(round uint64) {
	requireHeld(importCopy("imported", round))

	saved := importCopy("saved", round)
	requireHeld(saved)
	until(func() error { _, err := saved.Snapshot(ctx); return err })

	releaseCopy(importCopy("released", round))
}

// verifyCopies requires the held copies of a round to act only after their release. original is the state of the backup.
func verifyCopies(round uint64, original Reading) {
	late := importCopy("late", round)
	got := readState(late)
	check(expect(got.Digest == original.Digest, "the backup has %+v, not %+v", got, original))
	for _, n := range []*node.Node{late, start(copyOptions("imported", round)), start(copyOptions("saved", round))} {
		requireHeld(n)
		releaseCopy(n)
	}
	requireAlarm(start(copyOptions("released", round)))
}

// setOverdueTimer returns the number of timers that were set so far.
func setOverdueTimer(n *node.Node) (timers uint64) {
	until(func() error {
		got, err := increment.Do(ctx, n, Increment{"overdue", -century})
		timers = got.Increments
		return err
	})
	return timers
}

func requireHeld(n *node.Node) {
	setOverdueTimer(n)
	until(func() error {
		warnings := n.Health().Warnings
		return expect(slices.ContainsFunc(warnings, func(f node.Finding) bool { return f.Kind == "held" }),
			"the group is not held: its warnings are %+v", warnings)
	})
	got := readState(n)
	check(expect(got.Expired == 0, "the alarm of a held group has rung: %+v", got))
}

func releaseCopy(n *node.Node) {
	until(func() error { return typed.Release(ctx, n) })
	requireAlarm(n)
}

func requireAlarm(n *node.Node) {
	timers := setOverdueTimer(n)
	until(func() error {
		got := readState(n)
		return expect(got.Expired >= timers, "%d of %d timers have expired", got.Expired, timers)
	})
}
