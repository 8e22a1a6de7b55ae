package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
)

// deferVariable names a file through which "raftctl backup --keep" passes a failure on to the next run of raftctl. A pod
// of Kubernetes starts no further container after one has failed, so a failure that is reported at once would keep a
// partial backup from being copied.
//
// It is a variable and no flag, so that the Helm chart also works with the raftctl of an earlier release.
const deferVariable = "RAFTCTL_DEFER_FAILURE"

// deferFailure prints err, stores it for the next run of raftctl, and returns nil. It returns err itself if no file is
// named for that, or if the file can't be written.
func (t *taker) deferFailure(err error) error {
	file := os.Getenv(deferVariable)
	f, known := errors.AsType[*failure](err)
	if file == "" || !known {
		return err
	}
	if failed := os.WriteFile(file, fmt.Appendf(nil, "%d %s", f.code, f.Text), 0o600); failed != nil {
		fmt.Fprintf(t.output.messages, "warning: %s: %s\n", deferVariable, printable(failed.Error()))
		return err
	}
	f.print(t.output.messages, t.output.json)
	return nil
}

// takeDeferredFailure returns the failure that an earlier run has deferred, if any, and removes its file.
func takeDeferredFailure() error {
	file := os.Getenv(deferVariable)
	if file == "" {
		return nil
	}
	stored, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	number, text, _ := strings.Cut(string(stored), " ")
	code, _ := strconv.Atoi(number)
	if err == nil && (code < exitFailed || code > exitDamage) {
		err = fmt.Errorf("%s was not written by raftctl; delete it, or let %s name another file", file, deferVariable)
	}
	if err == nil {
		err = os.Remove(file)
	}
	if err != nil {
		return failed(err, "let "+deferVariable+" name a file that does not exist yet")
	}
	return &failure{Text: "an earlier step has failed: " + text, Changed: "no", code: code}
}
