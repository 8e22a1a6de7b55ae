package logmanager_test

import (
	"fmt"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// A log without a directory, for tests. A member takes it as node.Options.Store, and then writes
// and reads it as this example does.
func ExampleOpenMemory() {
	log, err := logmanager.OpenMemory(logmanager.SegmentOptions{Peer: "n1"})
	if err != nil {
		panic(err)
	}
	defer log.Close()

	err = log.Write([]logmanager.Write{{
		Seq: 1, Group: "default", HardState: &raft.HardState{Term: 1, Vote: "n1"},
		Entries: []raft.Entry{{Index: 1, Term: 1, Kind: raft.EntryCommand, Data: []byte("command")}},
	}})
	if err != nil {
		panic(err)
	}
	entries, err := log.Read("default", 1, 1, 1<<20, nil)
	if err != nil {
		panic(err)
	}
	fmt.Println(entries[0].Index, string(entries[0].Data))
	// Output: 1 command
}
