package disktest

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jraft-go/jraft/node"
)

const (
	rounds = 20
	// pending is the number of commands that the test keeps in flight. It is high enough that commands are batched, and
	// that a kill leaves unapplied entries in the log.
	pending = 50

	dirVariable   = "DISKTEST_DIR"
	roundVariable = "DISKTEST_ROUND"

	// The child process reports its progress on stdout. It prints "opening" before it opens the database, and "counted"
	// for each acknowledged command.
	opening = "opening"
	counted = "counted"
)

// name returns the unique key that the i-th command of a test round increments.
func name(round string, i int) string { return fmt.Sprintf("%s.%d", round, i) }

// Kill tests that a state machine on disk survives crashes. It repeatedly runs the calling test in a child process, as
// a single-member group, and kills the process at a random moment. Each command increments the count of a different
// name. So a final count of 0 means that the command was lost, and 2 that it was applied again after a restart.
func Kill(t *testing.T, open Open) {
	if dir := os.Getenv(dirVariable); dir != "" {
		t.Fatal(vote(dir, os.Getenv(roundVariable), open))
	}
	t.Parallel()
	dir := t.TempDir()
	var acknowledged [rounds]int
	for round := range rounds {
		acknowledged[round] = untilKilled(t, dir, fmt.Sprint(round))
	}
	m, err := start(dir, open, kept)
	if err != nil {
		t.Fatal(err)
	}
	defer m.stop()
	for round, n := range acknowledged {
		checkVotes(t, m.tally, fmt.Sprint(round), n)
	}
}

// checkVotes checks the commands of one killed child process. Each acknowledged command must have been applied exactly
// once. Of the commands that were still in flight, any prefix may have been applied.
func checkVotes(t *testing.T, tally Tally, round string, acknowledged int) {
	want := 1
	for i := range acknowledged + pending {
		votes, err := tally.Votes(name(round, i))
		if i >= acknowledged && votes == 0 {
			want = 0
		}
		if err != nil || votes != want {
			t.Errorf("%s has %d votes, want %d (%d were acknowledged): %v", name(round, i), votes, want,
				acknowledged, err)
			return
		}
	}
}

// untilKilled runs a member in a child process, kills the process, and returns how many votes were acknowledged.
func untilKilled(t *testing.T, dir, round string) (acknowledged int) {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+regexp.QuoteMeta(t.Name())+"$")
	cmd.Env = append(os.Environ(), dirVariable+"="+dir, roundVariable+"="+round)
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var other strings.Builder
	killed, after := false, rand.IntN(200)
	for lines := bufio.NewScanner(output); lines.Scan(); {
		switch lines.Text() {
		case opening:
		case counted:
			acknowledged++
		default:
			fmt.Fprintln(&other, lines.Text())
			continue
		}
		if !killed && acknowledged >= after {
			<-time.After(rand.N(5 * time.Millisecond)) // kill at a random moment
			killed = cmd.Process.Kill() == nil
		}
	}
	if err := cmd.Wait(); !killed {
		t.Fatalf("the member failed after %d votes: %v\n%s", acknowledged, err, &other)
	}
	return acknowledged
}

// vote runs in the child process. It starts a member, and submits commands until the process is killed.
func vote(dir, round string, open Open) error {
	fmt.Println(opening)
	m, err := start(dir, open, kept)
	if err != nil {
		return err
	}
	failed := make(chan error, pending)
	free := make(chan struct{}, pending)
	for i := 0; ; i++ {
		select {
		case free <- struct{}{}:
		case err := <-failed:
			return err
		}
		m.node.Submit([]byte(name(round, i)), func(_ node.Result, err error) {
			if err != nil {
				failed <- err
				return
			}
			fmt.Println(counted)
			<-free
		})
	}
}
