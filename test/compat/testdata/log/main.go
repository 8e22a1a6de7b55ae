// Command log verifies the log in a directory, and prints its last index. Then it appends 50
// entries, compacting as it goes, and exits without closing the log, as a killed process does.
package main

import (
	"bytes"
	"fmt"
	"log"
	"os"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

func data(i raft.Index) []byte { return bytes.Repeat([]byte{byte(i)}, 240_000) }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	s, err := logmanager.OpenDir(os.Args[1], logmanager.SegmentOptions{
		Peer: "p1", FirstSegmentBytes: 1536 << 10, MaxSegmentBytes: 1536 << 10,
	})
	check(err)
	stored, err := s.Load("g")
	check(err)
	last := stored.Last.Index
	entries, err := s.Read("g", max(last, 7)-6, last, 1<<30, nil)
	check(err)
	for _, e := range entries {
		if !bytes.Equal(e.Data, data(e.Index)) {
			log.Fatalf("entry %d has other data", e.Index)
		}
	}
	fmt.Print(last)
	for i := last + 1; i <= last+50; i++ {
		e, _ := raft.MakeEntry(nil, 0, i, raft.EntryCommand, data(i))
		check(s.Write([]logmanager.Write{{Group: "g", Entries: []raft.Entry{e}, Compact: max(i, 7) - 7}}))
		check(s.Prepare())
	}
}
