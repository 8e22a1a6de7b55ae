package typed_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Journal saves itself. Its lines are never changed, so the slice as it is now is a snapshot.
type Journal struct{ Lines [][]byte }

func (j *Journal) Append(_ raft.Entry, line []byte) (int, error) {
	j.Lines = append(j.Lines, line)
	return len(j.Lines), nil
}

func (j *Journal) Snapshot() (fsm.Saver, error) { return savedLines(j.Lines), nil }
func (j *Journal) Digest() (fsm.Saver, error)   { return digestedLines(j.Lines), nil }

func (j *Journal) Restore(r fsm.SnapshotReader) error {
	for d := json.NewDecoder(r); ; {
		var line []byte
		if err := d.Decode(&line); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		j.Lines = append(j.Lines, line)
	}
}

// savedLines are written while later commands are applied.
type savedLines [][]byte

func (s savedLines) Release() {}

func (s savedLines) Save(_ context.Context, w fsm.SnapshotWriter) error {
	buffered := bufio.NewWriter(w)
	for _, line := range s {
		if err := json.NewEncoder(buffered).Encode(line); err != nil {
			return err
		}
	}
	return buffered.Flush()
}

// digestedLines are written in a form that depends on no encoder, so that all members get the same bytes.
type digestedLines [][]byte

func (d digestedLines) Release() {}

func (d digestedLines) Save(_ context.Context, w fsm.SnapshotWriter) error {
	for _, line := range d {
		if _, err := fmt.Fprintf(w, "%x\n", line); err != nil {
			return err
		}
	}
	return nil
}

// A large state has its own Snapshot and Restore, so that commands don't wait while it is encoded.
func ExampleNew_largeState() {
	app := typed.New[Journal](typed.NoRollback())
	appendLine := typed.Command(app, "append", (*Journal).Append)

	ctx := context.Background()
	n, stop := start(app.NewMachine())
	defer stop()
	fmt.Println(appendLine.Do(ctx, n, []byte("first")))
	_, err := n.Snapshot(ctx)
	fmt.Println(err)
	// Output:
	// 1 <nil>
	// <nil>
}
