package pebblestate

import (
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
)

func TestOnlyTroubleIsLoggedAndOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines strings.Builder
		fullAt := time.Now().Add(time.Minute)
		fs := inject(vfs.NewMem(), func(op errorfs.Op) error {
			if since := time.Since(fullAt); needsRoom(op) && since >= 0 && since < 10*time.Minute {
				return syscall.ENOSPC
			}
			return nil
		})
		s, err := engineOn(fs).OpenStore(t.Context(), kv.Options{Dir: testDir, Logger: slog.New(slog.NewTextHandler(&lines, nil))})
		require.NoError(t, err)
		var w writer
		require.NoError(t, w.run(s, 5))
		time.Sleep(time.Until(fullAt))
		require.NoError(t, w.run(s, 1))
		require.NoError(t, s.Close())

		require.Equal(t, 1, strings.Count(lines.String(), "\n"), lines.String())
		require.Contains(t, lines.String(), `level=WARN msg="the disk is full`)
	})
}

func TestFatalErrorOfPebbleStopsOnlyTheStore(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	pebbleLogger{s.(*store).disk}.Fatalf("broken invariant %d", 7)
	require.ErrorContains(t, s.Sync(), "broken invariant 7")
	require.NoError(t, s.Close())
	require.Contains(t, filesIn(t, fs, testDir), suspectFile)
}
