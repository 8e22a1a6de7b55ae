package backup

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// stalledPipe is a pipe whose reader has stopped reading.
type stalledPipe struct{}

func (stalledPipe) Write(p []byte) (int, error) {
	fmt.Println("stalled")
	time.Sleep(time.Hour)
	return len(p), nil
}

func TestKilledBackupToAPipeLeavesNoCopy(t *testing.T) {
	slow.Test(t)
	const variable = "JRAFT_TEST_PIPE"
	if os.Getenv(variable) != "" {
		t.Fatal(throughFile(stalledPipe{}, func(f backupfile.File) error {
			_, err := f.WriteAt([]byte("secret"), 0)
			return err
		}))
	}
	temporary := t.TempDir()
	child := launch.Start(t, "child", launch.Rerun(t, variable+"=1", "TMPDIR="+temporary, "TMP="+temporary))
	child.AwaitLog("stalled")

	child.Kill()

	left, err := os.ReadDir(temporary)
	require.NoError(t, err)
	require.Empty(t, left)
}
