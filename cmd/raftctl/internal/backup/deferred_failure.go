package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
)

// DeferVariable names a file through which "raftctl backup --keep" passes a failure on to the next run of raftctl. A pod
// of Kubernetes starts no further container after one has failed, so a failure that is reported at once would keep a
// partial backup from being copied.
const DeferVariable = "RAFTCTL_DEFER_FAILURE"

// deferFailure prints err, stores it for the next run of raftctl, and returns nil. It returns err itself if no file is
// named for that, or if the file can't be written.
func (t *taker) deferFailure(err error) error {
	file := cli.Getenv(DeferVariable)
	f, known := errors.AsType[*cli.Failure](err)
	if file == "" || !known {
		return err
	}
	if failed := os.WriteFile(file, fmt.Appendf(nil, "%d %s", f.Code, f.Text), 0o600); failed != nil {
		fmt.Fprintf(t.output.Messages, "warning: %s: %s\n", DeferVariable, cli.Printable(failed.Error()))
		return err
	}
	cli.PrintFailure(t.output.Messages, f, t.output.JSON)
	return nil
}

// TakeDeferredFailure returns the failure that an earlier run has deferred, if any, and removes its file.
func TakeDeferredFailure() error {
	file := cli.Getenv(DeferVariable)
	if file == "" {
		return nil
	}
	stored, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	number, text, _ := strings.Cut(string(stored), " ")
	code, _ := strconv.Atoi(number)
	if err == nil && (code < cli.ExitFailed || code > cli.ExitDamage) {
		err = fmt.Errorf("%s was not written by raftctl; delete it, or let %s name another file", file, DeferVariable)
	}
	if err == nil {
		err = os.Remove(file)
	}
	if err != nil {
		return cli.Failed(err, "let "+DeferVariable+" name a file that does not exist yet")
	}
	return &cli.Failure{Text: "an earlier step has failed: " + text, Changed: "no", Code: code}
}
