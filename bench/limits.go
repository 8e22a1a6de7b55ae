package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"sync"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/workload"
	"github.com/jraft-go/jraft/internal/vfs"
)

// limitsTime caps the measurement of the machine's limits. It is long enough for medians.
const limitsTime = 2 * time.Second

// measureLimits measures the disk and the network, which bound every system on this machine.
func measureLimits(o options, round int) (m measurement, err error) {
	m = measurement{Type: typeLimits, Round: round}
	o.time = min(o.time, limitsTime)
	if m.AtOnce, err = measureSyncs(o, fmt.Sprintf("at-once-%d", round), atOnce); err != nil {
		return m, err
	}
	if m.Free, err = measureSyncs(o, fmt.Sprintf("free-%d", round), free); err != nil {
		return m, err
	}
	h, err := measureRoundTrips(o.time/4, 0)
	if err != nil {
		return m, err
	}
	m.RoundTrip = workload.Micros(h.Percentile(50))
	if h, err = measureGRPC(o.time / 4); err != nil {
		return m, err
	}
	m.GRPCRoundTrip = workload.Micros(h.Percentile(50))
	h, err = measureRoundTrips(o.time/4, idleTime)
	m.IdleRoundTrip = workload.Micros(h.Percentile(50))
	return m, err
}

const (
	syncBytes     = 512
	syncFileBytes = 4 << 20
)

// measureSyncs has three goroutines write to a file each, and sync it.
func measureSyncs(
	o options, name string, play func(*[members]syncWriter, time.Time),
) (t syncTimes, err error) {
	measure := func(kind string, size int64) float64 {
		var writers [members]syncWriter
		var all workload.Histogram
		for i := range writers {
			w := &writers[i]
			w.size = size
			path := filepath.ToSlash(filepath.Join(o.dirs.Of(i), fmt.Sprintf("%s-%s-%d", name, kind, i)))
			if w.file, w.err = systems.MakeZeros(vfs.OS(), path, size); w.err != nil {
				err = errors.Join(err, w.err)
				return 0
			}
			defer w.file.Close()
		}
		play(&writers, time.Now().Add(o.time/4))
		for i := range writers {
			all.Add(&writers[i].took)
			err = errors.Join(err, writers[i].err)
		}
		return workload.Micros(all.Percentile(50))
	}
	t.Overwrite = measure("overwrite", syncFileBytes)
	t.Append = measure("append", 0)
	return t, err
}

// atOnce runs the three disk writers in lockstep: they start each write together. This models a single client that
// writes to three members, without network delay.
func atOnce(writers *[members]syncWriter, end time.Time) {
	for time.Now().Before(end) {
		var turn sync.WaitGroup
		for i := range writers {
			turn.Go(writers[i].write)
		}
		turn.Wait()
	}
}

// free runs the three disk writers independently: each starts its next write as soon as its own sync is done. This
// models members that share a disk, whose syncs overlap but start at different times.
func free(writers *[members]syncWriter, end time.Time) {
	var all sync.WaitGroup
	for i := range writers {
		all.Go(func() {
			for time.Now().Before(end) {
				writers[i].write()
			}
		})
	}
	all.Wait()
}

type syncWriter struct {
	file vfs.File
	// size is the size of the file to overwrite, or 0 to append.
	size int64
	at   int64
	buf  [syncBytes]byte
	took workload.Histogram
	err  error
}

func (w *syncWriter) write() {
	begin := time.Now()
	_, err := w.file.WriteAt(w.buf[:], w.at)
	if err == nil {
		err = w.file.SyncData()
	}
	w.took.Record(time.Since(begin))
	w.err = errors.Join(w.err, err)
	w.at += syncBytes
	if w.size > 0 {
		w.at %= w.size
	}
}

const (
	roundTripBytes = 64
	idleTime       = 300 * time.Microsecond
)

// measureRoundTrips measures TCP round trips to another process. Before each message it sleeps for idle, like a member
// that waits for its disk, so that the other process and its processor have to wake up.
func measureRoundTrips(d, idle time.Duration) (h workload.Histogram, err error) {
	p, err := startProcess("echo", echoCommand)
	if err != nil {
		return h, err
	}
	defer func() { err = errors.Join(err, p.end()) }()
	conn, err := net.Dial("tcp", p.addr)
	if err != nil {
		return h, err
	}
	defer conn.Close()
	return measureTrips(d, idle, func(buf []byte) error {
		if _, err := conn.Write(buf); err != nil {
			return err
		}
		_, err := io.ReadFull(conn, buf)
		return err
	})
}

func measureTrips(d, idle time.Duration, trip func(buf []byte) error) (h workload.Histogram, err error) {
	buf := make([]byte, roundTripBytes)
	for end := time.Now().Add(d); time.Now().Before(end); {
		if idle > 0 {
			<-time.After(idle)
		}
		begin := time.Now()
		if err := trip(buf); err != nil {
			return h, err
		}
		h.Record(time.Since(begin))
	}
	return h, nil
}

// runEcho is the echo process for measureRoundTrips. It exits when the connection or its standard input is closed.
func runEcho(in io.Reader, out io.Writer) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	if err := json.NewEncoder(out).Encode(control.Answer{Addr: listener.Addr().String()}); err != nil {
		return err
	}
	go func() {
		_, _ = io.Copy(io.Discard, in)
		listener.Close()
	}()
	conn, err := listener.Accept()
	if err != nil {
		// The listener was closed because the benchmark has ended, which is not an error.
		return nil
	}
	buf := make([]byte, roundTripBytes)
	for {
		if _, err := io.ReadFull(conn, buf); err != nil {
			return conn.Close()
		}
		if _, err := conn.Write(buf); err != nil {
			return err
		}
	}
}
