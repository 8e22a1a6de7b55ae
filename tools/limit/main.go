// Limit runs a command for a limited time. It stands in for GNU timeout, which macOS lacks.
//
//	limit 90s COMMAND [ARGUMENT...]
//
// When the time is over, or limit is interrupted, it terminates the command and its descendants. It kills them if the
// command is still running ten seconds later. The exit code is 124 if the time ran out, and otherwise the command's.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

const exitOutOfTime = 124

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal("usage: limit DURATION COMMAND [ARGUMENT...]")
	}
	limit, err := time.ParseDuration(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	ctx, cancel := context.WithTimeout(ctx, limit)
	cmd := exec.Command(os.Args[2], os.Args[3:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	code := run(ctx, cmd, 10*time.Second)
	cancel()
	stop()
	os.Exit(code)
}

// run runs cmd until ctx ends, and returns the exit code. A terminated command has the time grace to clean up.
func run(ctx context.Context, cmd *exec.Cmd, grace time.Duration) int {
	if err := startGroup(cmd); err != nil {
		log.Print(err)
		return 1
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	select {
	case <-exited:
		return cmd.ProcessState.ExitCode()
	case <-ctx.Done():
	}

	signalGroup(cmd, syscall.SIGTERM)
	select {
	case <-exited:
	case <-time.After(grace):
		signalGroup(cmd, syscall.SIGKILL)
		<-exited
	}
	if errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return exitOutOfTime
	}
	return 1
}
