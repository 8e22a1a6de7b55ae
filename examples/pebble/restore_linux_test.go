package pebble_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/jraft-go/jraft/raft"
)

// The snapshot is on another file system, so its tables must be copied.
func TestRestoreWaitsUntilACopyFits(t *testing.T) {
	small := t.TempDir()
	if err := syscall.Mount("tmpfs", small, "tmpfs", 0, "size=76m"); err != nil {
		t.Skip("can't mount a small tmpfs:", err)
	}
	defer func() { must(t, syscall.Unmount(small, syscall.MNT_DETACH)) }()
	r, tally := saveFilled(t, t.TempDir(), 16), fill(t, small, 0)
	defer tally.Close()
	requireVotes := func(want int) {
		t.Helper()
		if votes, err := tally.Votes(string(longName(0))); votes != want || err != nil {
			t.Fatalf("the name has %d votes, want %d: %v", votes, want, err)
		}
	}
	for range 2 {
		if err := tally.Restore(r); !errors.Is(err, raft.ErrDiskFull) {
			t.Fatal("want a full disk, got", err)
		}
		if _, err := os.Stat(filepath.Join(small, "restoring")); !errors.Is(err, fs.ErrNotExist) {
			t.Fatal("the partial copy still takes space:", err)
		}
		requireVotes(0)
	}
	must(t, syscall.Mount("tmpfs", small, "tmpfs", syscall.MS_REMOUNT, "size=160m"))
	must(t, tally.Restore(r))
	requireVotes(1)
}
