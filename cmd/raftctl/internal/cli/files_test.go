package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestNextFileRemovesThePartOfAKilledRun(t *testing.T) {
	slow.Test(t)
	const variable = "JRAFT_TEST_FILE"
	if name := os.Getenv(variable); name != "" {
		_, err := NewFile(name, func(w io.Writer) error {
			fmt.Fprint(w, "secret")
			fmt.Println("written")
			time.Sleep(time.Hour)
			return nil
		})
		t.Fatal(err)
	}
	dir := t.TempDir()
	child := launch.Start(t, "child", launch.Rerun(t, variable+"="+filepath.Join(dir, "monday")))
	child.AwaitLog("written")
	child.Kill()

	_, err := NewFile(filepath.Join(dir, "tuesday"), func(io.Writer) error { return nil })
	require.NoError(t, err)

	left, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	require.Equal(t, []string{filepath.Join(dir, "tuesday")}, left)
}
