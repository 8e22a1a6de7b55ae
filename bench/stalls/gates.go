package main

import (
	"context"
	"net"
	"sync"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// gate blocks the calls of one part of a Host while it is locked.
type gate struct{ sync.RWMutex }

func (g *gate) pass() {
	g.RLock()
	defer g.RUnlock()
}

// gatedDisk implements vfs.Disk.
type gatedDisk struct{ gate *gate }

func (gatedDisk) Free() int64                          { return 1 << 40 }
func (d gatedDisk) Wrap(_ string, f vfs.File) vfs.File { return gatedFile{f, d.gate} }

type gatedFile struct {
	vfs.File
	gate *gate
}

func (f gatedFile) WriteAt(p []byte, at int64) (int, error) {
	f.gate.pass()
	return f.File.WriteAt(p, at)
}

// gatedMachine is a state machine without state, so that only the library's memory is measured.
type gatedMachine struct{ gate *gate }

func (m gatedMachine) Apply(raft.Entry) any {
	m.gate.pass()
	return nil
}

func (gatedMachine) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (gatedMachine) Restore(fsm.SnapshotReader) error { return nil }

// gatedOutput discards the lines of a logger.
type gatedOutput struct{ gate *gate }

func (o gatedOutput) Write(p []byte) (int, error) {
	o.gate.pass()
	return len(p), nil
}

type gatedListener struct {
	net.Listener
	gate *gate
}

func (l gatedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return gatedConn{c, l.gate}, nil
}

func (g *gate) dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return gatedConn{c, g}, nil
}

type gatedConn struct {
	net.Conn
	gate *gate
}

func (c gatedConn) Read(p []byte) (int, error) {
	c.gate.pass()
	return c.Conn.Read(p)
}

func (c gatedConn) Write(p []byte) (int, error) {
	c.gate.pass()
	return c.Conn.Write(p)
}
