//go:build linux

package main

import (
	"context"
	"errors"
	"io"
)

// system is what differs between the typed service and etcd. Methods that take a member send one request to it, and
// don't retry. Reads are linearizable.
type system interface {
	// command returns the command line that runs a member.
	command(m *member) []string
	status(ctx context.Context, m *member) (status, error)
	// write sets all records in one command.
	write(ctx context.Context, m *member, batch ...record) error
	// read returns nil for a missing key.
	read(ctx context.Context, m *member, key string) ([]byte, error)
	count(ctx context.Context, m *member) (int, error)
	// report is like count, but makes the member read every value.
	report(ctx context.Context, m *member) (int, error)

	// put and get choose a member as the system's usual client does. A missing key is an error.
	put(ctx context.Context, r record) error
	get(ctx context.Context, key string) error

	// readmit lets a stopped member return without its data.
	readmit(ctx context.Context, leader, m *member) error
	// snapshot makes a member take a snapshot. It may return errNotMeasured.
	snapshot(ctx context.Context, m *member) error
	// compare fails unless all members have equal states.
	compare(ctx context.Context, leader *member) error
	backup(ctx context.Context, leader *member, w io.Writer) error
	// restore replaces the state of all members. It may return errNotMeasured.
	restore(ctx context.Context, leader *member, file string) error
	close()
}

type status struct {
	Term  uint64
	Leads bool
	// NoVote is the number of voters that have lost their log, and may not vote yet.
	NoVote int
}

var errNotMeasured = errors.New("not measured")
