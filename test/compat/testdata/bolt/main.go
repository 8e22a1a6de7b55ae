// Command bolt verifies the bbolt log at a path, and writes to it. It prints the last index and the size of the file in
// MiB, and exits without closing the log, as a killed process does.
//
//	bolt PATH burst    appends 32 MiB, compacts most of that, and then idles for 1,000 seconds of a member's time
//	bolt PATH append   appends a few entries
package main

import (
	"bytes"
	"fmt"
	"log"
	"os"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/raft"
)

const kept = 50

func data(i raft.Index) []byte { return bytes.Repeat([]byte{byte(i)}, 16<<10) }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	s, err := boltlog.Open(os.Args[1], boltlog.Options{Peer: "p1"})
	check(err)
	stored, err := s.Load("g")
	check(err)
	last := stored.Last.Index
	entries, err := s.Read("g", stored.Base.Index+1, last, 1<<30, nil)
	check(err)
	if len(entries) != int(min(last, kept)) {
		log.Fatalf("the log has %d entries up to %d", len(entries), last)
	}
	for _, e := range entries {
		if !bytes.Equal(e.Data, data(e.Index)) {
			log.Fatalf("entry %d has other data", e.Index)
		}
	}

	count, seconds := kept, 0
	if os.Args[2] == "burst" {
		count, seconds = 2048, 1000
	}
	entries = nil
	for range count {
		last++
		e, _ := raft.MakeEntry(nil, 1, last, raft.EntryCommand, data(last))
		entries = append(entries, e)
	}
	check(s.Write([]logmanager.Write{{Group: "g", Entries: entries}}))
	check(s.Write([]logmanager.Write{{Group: "g", Compact: last - kept}}))
	for range seconds {
		check(s.Check())
	}
	info, err := os.Stat(os.Args[1])
	check(err)
	fmt.Println(uint64(last), info.Size()>>20)
}
