package disktest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
)

// FullDisk tests that a member waits while the disk of its database is full, and then applies each command once.
func FullDisk(t *testing.T, open Open) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	small := t.TempDir()
	if err := syscall.Mount("tmpfs", small, "tmpfs", 0, "size=96m"); err != nil {
		t.Skip("can't mount a small tmpfs:", err)
	}
	defer func() { must(syscall.Unmount(small, syscall.MNT_DETACH)) }()
	m, err := start(t.TempDir(), func(string) (Tally, error) { return open(filepath.Join(small, "tally")) },
		func(t Tally) fsm.StateMachine { return t })
	must(err)
	defer m.stop()
	ballast := filepath.Join(small, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 96<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal("the disk does not fill up:", err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	long, done := fmt.Sprintf("%30000s", "ann"), make(chan error, 1)
	m.node.Submit([]byte(long), func(_ node.Result, err error) { done <- err })
	for !m.node.Status().DiskFull {
		must(errors.Join(m.node.Err(), ctx.Err()))
		<-time.After(10 * time.Millisecond)
	}
	must(os.Remove(ballast))
	must(<-done)
	if votes, err := m.tally.Votes(long); votes != 1 || err != nil {
		t.Errorf("the name has %d votes, want 1: %v", votes, err)
	}
}
