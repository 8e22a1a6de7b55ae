// Stored writes all that the library keeps on disk, and continues from it.
//
//	stored write DIR       leaves directories and backups of members, Hosts and autopilots in DIR
//	stored survey DIR      prints what each member finds in its directory, with no peer to help it
//	stored continue DIR N  checks every group, which was continued N times, and adds a command
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

const (
	cluster         = "golden"
	electionTimeout = 300 * time.Millisecond
)

var ctx context.Context // its timeout only ends a run that is stuck

func main() {
	log.SetFlags(log.Lshortfile)
	var cancel context.CancelFunc
	ctx, cancel = context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	check(os.Chdir(os.Args[2]))
	switch os.Args[1] {
	case "write": // most members are not stopped, as in a crash
		writeHosts()
		writePilots()
		writeMembers()
	case "survey":
		surveyMembers()
		surveyHosts()
		surveyPilots()
	case "continue":
		round := must(strconv.Atoi(os.Args[3]))
		continueMembers(round)
		continueHosts(round)
		continuePilots(round)
	default:
		log.Fatal("there is no command ", os.Args[1])
	}
}

func peers(ids ...raft.PeerID) (list []raft.Peer) {
	for _, id := range ids {
		list = append(list, raft.Peer{ID: id, Addr: addr(id)})
	}
	return list
}

func addr(id raft.PeerID) string { return string(id) + ":1" }

// survey prints the durable parts of a member's status.
func survey(n *node.Node) {
	s := n.Status()
	c, v := &s.Configuration, &s.Configuration.Verification
	fmt.Printf("%s of %s: term %d, last entry %d of term %d, snapshot %d; ", s.ID, s.Group,
		s.Term, s.Last, s.LastTerm, s.Snapshot.Last.Index)
	fmt.Printf("configuration %d, life %x, origin %x, version %d, agreed at %d %v", c.Index,
		c.Life, c.Origin, c.Version, v.Index, v.Agreed)
	for _, p := range c.Members() {
		fmt.Printf("; %s at %s, voter %t, priority %d, incarnation %x, %v", p.ID, p.Addr,
			c.IsVoter(p.ID), p.Priority, c.Incarnation(p.ID), c.Description(p.ID).Labels)
	}
	fmt.Println()
}

// until repeats a step that an election may interrupt.
func until(step func() error) {
	for err := step(); err != nil; err = step() {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			fail(err)
		}
	}
}

func expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func check(err error) {
	if err != nil {
		fail(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		fail(err)
	}
	return v
}

// fail logs err with the line of its caller's caller, and exits.
func fail(err error) {
	_ = log.Output(3, err.Error())
	os.Exit(1)
}
