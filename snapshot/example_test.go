package snapshot_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// A backup is checked without being restored.
func ExampleVerifyExport() {
	whole, err := os.ReadFile("testdata/v1/export") // as node.Node.Backup writes it
	if err != nil {
		panic(err)
	}
	fmt.Println("whole:", snapshot.VerifyExport(bytes.NewReader(whole)))
	err = snapshot.VerifyExport(bytes.NewReader(whole[:len(whole)-1]))
	fmt.Println("truncated:", errors.Is(err, raft.ErrCorrupt))
	// Output:
	// whole: <nil>
	// truncated: true
}
