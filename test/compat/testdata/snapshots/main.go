// Command snapshots opens the snapshots in a directory, as each start of a member does. It prints the error, or the index
// of the newest snapshot.
package main

import (
	"fmt"
	"os"

	"github.com/jraft-go/jraft/snapshot"
)

func main() {
	store, err := snapshot.OpenDir(os.Args[1], snapshot.Options{Group: "g", Peer: "n1"})
	if err != nil {
		fmt.Print(err)
		return
	}
	newest, _ := store.Newest()
	fmt.Print(newest.Last.Index)
}
