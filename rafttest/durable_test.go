package rafttest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

// realNow stands for the clock of a database that is written in C.
var realNow = time.Now()

// fileDatabase stores each transaction as a line of a file. Like package database/sql, it has a goroutine while it is open.
type fileDatabase struct {
	tables
	mistake string
	file    *os.File
	closed  chan struct{}
	// inserted is the row that the last command has added on this connection, or 0.
	inserted, applies int
}

type tables struct {
	Rows int
	Day  string
	Last raft.Index
}

func openWith(mistake string) func(string) (fsm.StateMachine, error) {
	return func(dir string) (fsm.StateMachine, error) {
		file, err := os.OpenFile(filepath.Join(dir, "db"), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
		if err != nil {
			return nil, err
		}
		d := &fileDatabase{mistake: mistake, file: file, closed: make(chan struct{})}
		go func() { <-d.closed }()
		all, err := io.ReadAll(file)
		if lines := bytes.Split(all, []byte("\n")); len(lines) > 1 {
			err = json.Unmarshal(lines[len(lines)-2], &d.tables)
		}
		return d, err
	}
}

func (d *fileDatabase) Close() error {
	close(d.closed)
	return d.file.Close()
}

func (d *fileDatabase) commit() {
	if err := json.NewEncoder(d.file).Encode(d.tables); err != nil {
		panic(err)
	}
}

func (d *fileDatabase) Apply(e raft.Entry) (result any) {
	d.applies++
	d.Rows++
	d.Day = e.Time.Format(time.DateOnly)
	switch d.mistake {
	case "real date":
		d.Day = realNow.Format(time.DateOnly)
	case "virtual date":
		d.Day = time.Now().UTC().Format(time.DateOnly)
	case "last row of the connection":
		if string(e.Data) == "child" {
			result = d.inserted
		}
		d.inserted = d.Rows
	case "second transaction":
		d.commit()
	}
	d.Last = e.Index
	d.commit()
	return result
}

func (d *fileDatabase) Applied() (raft.Index, error) { return d.Last, nil }

func (d *fileDatabase) Snapshot() (fsm.Saver, error) {
	b, err := json.Marshal(tables{Rows: d.Rows, Day: d.Day})
	return fsm.Bytes(b), err
}

func (d *fileDatabase) Restore(r fsm.SnapshotReader) error {
	if err := json.NewDecoder(r).Decode(&d.tables); err != nil {
		return err
	}
	d.Last = r.Meta().Last.Index
	d.commit()
	return nil
}

// outspoken also collects the failures at the end of a test, and its log.
type outspoken struct{ failing }

func (o *outspoken) Errorf(format string, args ...any) { o.message += fmt.Sprintf(format, args...) }
func (o *outspoken) Log(args ...any)                   { o.message += fmt.Sprint(args...) }

func durableVerdict(t *testing.T, mistake string, test func(*rafttest.Group)) string {
	var o outspoken
	synctest.Test(t, func(t *testing.T) {
		o.TB = t
		done := make(chan struct{})
		go func() {
			defer close(done)
			g := rafttest.NewDurable(&o, 3, openWith(mistake))
			for _, command := range strings.Fields("parent child" + strings.Repeat(" other", 60)) {
				g.Apply([]byte(command))
			}
			test(g)
		}()
		<-done
	})
	return o.message
}

func TestMistakesOfADatabaseAreFound(t *testing.T) {
	slow.Test(t)
	for mistake, want := range map[string]string{
		"real date":                  "today's real date",
		"virtual date":               "replayed much later",
		"last row of the connection": "if the database is reopened",
		"second transaction":         "in the same transaction",
	} {
		t.Run(mistake, func(t *testing.T) {
			require.Contains(t, durableVerdict(t, mistake, (*rafttest.Group).SameState), want)
		})
	}
}

func TestCorrectDatabaseIsReopenedAndPasses(t *testing.T) {
	slow.Test(t)
	var reopened fileDatabase
	require.Empty(t, durableVerdict(t, "", func(g *rafttest.Group) {
		g.SameState()
		g.Crash("n1")
		g.Apply([]byte("missed"))
		g.Restart()
		g.SameState()
		reopened = *g.Machine("n1").(*fileDatabase)
		g.Chaos(1, 10*time.Second)
	}))
	require.Equal(t, 63, reopened.Rows)
	require.Equal(t, 1, reopened.applies)
}
