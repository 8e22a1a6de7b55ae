package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/transport"
)

// This file has what the files stored*.go share.

var (
	// ctx has a timeout that only ends a run that is stuck.
	ctx     context.Context
	network = transport.NewNetwork(1)
)

// begin enters the directory that the first argument names, and returns the second, the number of earlier rounds.
func begin() (rounds uint64, cancel context.CancelFunc) {
	log.SetFlags(log.Lshortfile)
	ctx, cancel = context.WithTimeout(context.Background(), 2*time.Minute)
	check(os.Chdir(os.Args[1]))
	rounds, err := strconv.ParseUint(os.Args[2], 10, 64)
	check(err)
	return rounds, cancel
}

// until repeats a step that an election may interrupt.
func until(step func() error) {
	for err := step(); err != nil; err = step() {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			check(err)
		}
	}
}

func expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func check(err error) {
	if err != nil {
		_ = log.Output(2, err.Error())
		os.Exit(1)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
