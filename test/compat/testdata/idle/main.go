// Command idle prints the last index of the log in a directory, and appends ten entries. It waits
// for as long as its second argument says, and exits without closing the log.
package main

import (
	"fmt"
	"log"
	"os"
	"time"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	wait, err := time.ParseDuration(os.Args[2])
	check(err)
	s, err := logmanager.OpenDir(os.Args[1], logmanager.SegmentOptions{Peer: "p1"})
	check(err)
	stored, err := s.Load("g")
	check(err)
	fmt.Print(stored.Last.Index)
	for i := range raft.Index(10) {
		e, _ := raft.MakeEntry(nil, 0, stored.Last.Index+i+1, raft.EntryCommand, []byte("x"))
		check(s.Write([]logmanager.Write{{Group: "g", Entries: []raft.Entry{e}}}))
	}
	<-time.After(wait)
}
