package workload

import (
	"fmt"
	"strings"
)

// These are values of Cell.Kind.
const (
	KindWrite = "write"
	KindRead  = "read"
	KindLease = "lease"       // reads with node.Lease
	KindMixed = "mixed"       // nine reads to one write
	KindKeyed = "keyed write" // with an idempotency key

	// In these kinds, one goroutine keeps Cell.Clients asynchronous writes in flight.
	KindAsync     = "async write"
	KindAsyncOnce = "async once"

	KindFollowerWrite = "follower write"
	KindFollowerRead  = "follower read"
)

// Forwarded maps each kind of workload that runs on a follower to the operation that its clients perform: a write or a
// read.
var Forwarded = map[string]string{KindFollowerWrite: KindWrite, KindFollowerRead: KindRead}

// Cell is a kind of load. Each client sends the next request when the last one is answered.
type Cell struct {
	Kind    string `json:"kind"`
	Bytes   int    `json:"bytes"` // the size of a command
	Clients int    `json:"clients"`
}

// Writes returns the cell in which the clients write commands of the given size.
func Writes(bytes, clients int) Cell { return Cell{KindWrite, bytes, clients} }

// Reads returns the cell in which the clients only read.
func Reads(clients int) Cell { return Cell{KindRead, 0, clients} }

// String returns a text such as "write 128 B x 64".
func (c Cell) String() string {
	if c.OnlyReads() {
		return fmt.Sprintf("%s x %d", c.Kind, c.Clients)
	}
	return fmt.Sprintf("%s %s x %d", c.Kind, FormatSize(c.Bytes), c.Clients)
}

// OnlyReads reports whether the clients never write.
func (c Cell) OnlyReads() bool {
	return c.Kind == KindRead || c.Kind == KindLease || c.Kind == KindFollowerRead
}

// IsAsync reports whether the writes use a library's asynchronous call.
func (c Cell) IsAsync() bool { return c.Kind == KindAsync || c.Kind == KindAsyncOnce }

// Label returns the workload's name for a table row. It omits the prefix "write", which most rows would repeat.
func (c Cell) Label() string { return strings.TrimPrefix(c.String(), KindWrite+" ") }

// FormatSize returns a text such as "128 B" or "16 KiB".
func FormatSize(bytes int) string {
	if bytes >= 1024 && bytes%1024 == 0 {
		return fmt.Sprintf("%d KiB", bytes/1024)
	}
	return fmt.Sprintf("%d B", bytes)
}
