//go:build unix

package main

import (
	"context"
	"os/exec"
	"testing"
	"time"
)

func TestExitCodeIsPassedOn(t *testing.T) {
	if code := run(t.Context(), exec.Command("sh", "-c", "exit 77"), time.Hour); code != 77 {
		t.Fatalf("the exit code is %d", code)
	}
}

// expireOnWrite lets the time run out as soon as the command prints something.
type expireOnWrite context.CancelCauseFunc

func (expire expireOnWrite) Write(b []byte) (int, error) {
	expire(context.DeadlineExceeded)
	return len(b), nil
}

// The descendant keeps the command's output open, so run returns only if the descendant has ended too.
func TestDescendantsEndWhenTheTimeIsOver(t *testing.T) {
	for script, grace := range map[string]time.Duration{
		"(echo; exec sleep 3600) & wait":               time.Hour,
		"trap '' TERM; (echo; exec sleep 3600) & wait": 0,
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		cmd := exec.Command("sh", "-c", script)
		cmd.Stdout = expireOnWrite(cancel)
		if code := run(ctx, cmd, grace); code != exitOutOfTime {
			t.Errorf("%s: the exit code is %d", script, code)
		}
	}
}
