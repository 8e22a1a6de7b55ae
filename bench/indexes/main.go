// Indexes measures a typed.Map with three indexes beside go-memdb with the same indexes, in one goroutine and without
// Raft. It prints a table in Markdown. bench/README.md describes the method.
package main

import (
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"runtime"
	"time"
)

// Device is the record that both stores hold. It has a unique index on Serial, and others on Owner and Tags.
type Device struct {
	ID     uint64
	Serial string
	Owner  string
	Tags   []string
	Model  string
	Added  time.Time
}

const (
	pageSize = 100
	// perOwner is the number of devices of each owner, so that every first page is full.
	perOwner     = 2 * pageSize
	loadedAtOnce = 100_000
)

// store is a system under test.
type store interface {
	// put inserts or replaces devices in one transaction. It fails if another device has one of their serial numbers.
	put(...Device) error
	// bySerial returns the ID of the device with a serial number.
	bySerial(string) (uint64, error)
	// page reads the first page of an owner's devices, and returns its length.
	page(owner string) (int, error)
}

var systems = []struct {
	name string
	open func() (store, error)
}{{"typed", openTyped}, {"go-memdb", openMemDB}}

func main() {
	records := flag.Int("records", 1_000_000, "how many records the large stores have; a multiple of 200")
	calls := flag.Int("calls", 30_000, "how many inserts, updates, lookups and pages to measure")
	flag.Parse()
	if err := run(os.Stdout, *records, *calls); err != nil {
		log.Fatal(err)
	}
}

func run(out io.Writer, records, calls int) error {
	if records < perOwner || records%perOwner != 0 || calls < 1 {
		return fmt.Errorf("-records must be a multiple of %d, and -calls at least 1", perOwner)
	}
	fmt.Fprintln(out, "| | records | insert | update | lookup | page of 100 | heap for each record |\n|---|--:|--:|--:|--:|--:|--:|")
	for _, n := range []int{1000, records} {
		for _, system := range systems {
			row, err := measure(system.open, n, calls)
			if err != nil {
				return fmt.Errorf("%s with %d records: %w", system.name, n, err)
			}
			fmt.Fprintf(out, "| %s | %d | %s |\n", system.name, n, row)
		}
	}
	return nil
}

// measure fills a new store with n records, and returns the cells of its row.
func measure(open func() (store, error), n, calls int) (row string, err error) {
	before := liveHeap()
	s, err := open()
	if err != nil {
		return "", err
	}
	r := rand.New(rand.NewPCG(1, 2))
	// timed calls f count times, and describes the mean cost of a call. It does nothing after an error.
	timed := func(count int, f func(i int) error) string {
		var start, end runtime.MemStats
		runtime.ReadMemStats(&start)
		begun := time.Now()
		for i := 0; i < count && err == nil; i++ {
			err = f(i)
		}
		took := time.Since(begun)
		runtime.ReadMemStats(&end)
		return fmt.Sprintf("%.1f µs, %d allocs", took.Seconds()*1e6/float64(count), (end.Mallocs-start.Mallocs)/uint64(count))
	}
	// Load most records in large transactions, because go-memdb would need minutes for them one by one.
	loaded := n - min(calls, n/2)
	for from := 0; from < loaded && err == nil; from += loadedAtOnce {
		var batch []Device
		for i := from; i < min(from+loadedAtOnce, loaded); i++ {
			batch = append(batch, device(r, i, n))
		}
		err = s.put(batch...)
	}
	insert := timed(n-loaded, func(i int) error { return s.put(device(r, loaded+i, n)) })
	heap := (liveHeap() - before) / int64(n)
	update := timed(calls, func(int) error { return s.put(device(r, r.IntN(n), n)) })
	runtime.GC()
	lookup := timed(calls, func(int) error {
		i := r.IntN(n)
		id, err := s.bySerial(serialOf(i))
		return expect(int(id), i, err)
	})
	page := timed(calls, func(int) error {
		length, err := s.page(ownerOf(r.IntN(n), n))
		return expect(length, pageSize, err)
	})
	return fmt.Sprintf("%s | %s | %s | %s | %d B", insert, update, lookup, page, heap), err
}

func expect(got, want int, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("a read has returned %d instead of %d", got, want)
	}
	return err
}

// device returns the i-th of n devices, with random tags.
func device(r *rand.Rand, i, n int) Device {
	return Device{
		ID: uint64(i), Serial: serialOf(i), Owner: ownerOf(i, n), Model: fmt.Sprint("thermostat-", i%7),
		Tags: []string{fmt.Sprint("site-", r.IntN(1000)), fmt.Sprint("ring-", r.IntN(5))}, Added: time.Unix(1e9+int64(i), 0),
	}
}

// serialOf scatters the serial numbers, so that they are not inserted in order.
func serialOf(i int) string { return fmt.Sprintf("%016x", uint64(i)*0x9e3779b97f4a7c15) }

// ownerOf interleaves the owners, so that the devices of a page are not next to each other in memory.
func ownerOf(i, n int) string { return fmt.Sprint("owner-", i%(n/perOwner)) }

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
