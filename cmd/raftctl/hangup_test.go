package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestHangupLeavesNoUnfinishedBackup(t *testing.T) {
	slow.Test(t)
	launch.NeedSignals(t)
	if signal.Ignored(syscall.SIGHUP) {
		t.Skip("hangups are ignored, as under nohup")
	}
	if file := os.Getenv("JRAFT_TEST_FILE"); file != "" {
		os.Args = []string{"raftctl", "backup", file, "-a", os.Getenv("JRAFT_TEST_URL")}
		main()
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "a part")
		_ = http.NewResponseController(w).Flush()
		if filepath.Base(r.URL.Path) == "backup" {
			<-r.Context().Done()
		}
	}))
	t.Cleanup(s.Close)
	dir := t.TempDir()
	child := launch.Start(t, "raftctl", launch.Rerun(t, "JRAFT_TEST_FILE="+filepath.Join(dir, "backup"), "JRAFT_TEST_URL="+s.URL))
	launch.Await(t, "the file is begun", func() error {
		if begun, _ := filepath.Glob(filepath.Join(dir, "*", "*", "backup.part")); len(begun) == 0 {
			return os.ErrNotExist
		}
		return nil
	})

	require.NoError(t, child.Signal(syscall.SIGHUP))

	require.ErrorContains(t, child.Wait(), "exit status 1")
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}
