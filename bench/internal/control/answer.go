package control

import (
	"hash/crc32"
	"time"

	"github.com/jraft-go/jraft/bench/internal/workload"
)

// Answer is a process's response to a request. It is one line of JSON on standard output.
type Answer struct {
	Error  string          `json:"error,omitempty"`
	Addr   string          `json:"addr,omitempty"`
	Leads  bool            `json:"leads,omitempty"`
	Sample workload.Sample `json:"sample"`
	Usage  Usage           `json:"usage"`

	// Digest, Written and Unknown are set in the response to OpState. Digest summarizes the applied commands. Written
	// and Unknown count the writes that this member's clients have sent since it started.
	Digest  *Digest `json:"digest,omitempty"` // nil if the system has no state machine
	Written uint64  `json:"written,omitempty"`
	// Unknown counts the writes that returned an error, but may have been applied.
	Unknown uint64 `json:"unknown,omitempty"`

	Timeline []workload.Slot `json:"timeline,omitempty"` // answers OpMeasure
	Took     time.Duration   `json:"took,omitempty"`     // answers OpAdd
	// Attempts counts failed HTTP attempts. Only the client process of the -sustain benchmark sets it, in response to
	// OpStatus.
	Attempts Attempts `json:"attempts,omitzero"`
	Replica  Replica  `json:"replica,omitzero"`
	// Hosted holds the results of a process that runs many groups, in the -groups benchmark.
	Hosted Hosted `json:"hosted,omitzero"`

	// The following fields are mainly used by the overload benchmark (flag -overload).
	Term    uint64   `json:"term,omitempty"`    // answers OpState and OpStatus
	Peak    Peak     `json:"peak,omitzero"`     // answers OpPeak
	Flooded Flooded  `json:"flooded,omitzero"`  // answers OpFlood
	Singles []Single `json:"singles,omitempty"` // answers OpAlone
}

// Replica is the status that a jraft member reports to the benchmark, mainly its log and snapshot progress.
type Replica struct {
	Last, Applied uint64
	Snapshot      uint64 // the last index of the newest snapshot
	// Bytes is the size of the newest snapshot. For OpSum in -recovery, it is the size of the state.
	Bytes int64
	// Arrived is how many bytes of an incoming snapshot have been received so far.
	Arrived  int64
	Restored uint64 // the last index of the latest restored snapshot
	// NoVote is the number of voters that have lost their log, and so may not vote until they have caught up.
	NoVote int

	Sum uint32 // for OpSum, the checksum of the state
}

// Digest summarizes the commands that a state machine has applied, so that members can be compared.
type Digest struct {
	Commands uint64 `json:"commands"`
	Bytes    uint64 `json:"bytes"`
	Sum      uint32 `json:"sum"` // CRC-32C of all commands, one after the other
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Add includes one more command in the digest.
func (d *Digest) Add(cmd []byte) {
	d.Commands++
	d.Bytes += uint64(len(cmd))
	d.Sum = crc32.Update(d.Sum, castagnoli, cmd)
}

// Usage is the resources that a process has used since its start.
type Usage struct {
	CPUNanos uint64 `json:"cpu_nanos"`
	Switches uint64 `json:"switches"` // context switches, voluntary and involuntary
	Allocs   uint64 `json:"allocs"`
	// Bytes is the total size of all heap allocations.
	Bytes uint64 `json:"bytes"`
	Heap  uint64 `json:"heap"` // bytes in use now
	Syncs uint64 `json:"syncs"`
	// Ops is the number of operations that clients have completed.
	Ops uint64 `json:"ops"`

	// ClientCPUNanos is the clients' CPU time. It is set only if they run in a separate process.
	ClientCPUNanos uint64 `json:"-"`
}

// Add adds the usage of another member.
func (u *Usage) Add(v Usage) {
	u.CPUNanos += v.CPUNanos
	u.Switches += v.Switches
	u.Allocs += v.Allocs
	u.Bytes += v.Bytes
	u.Heap += v.Heap
	u.Syncs += v.Syncs
	u.Ops += v.Ops
}

// Subtract subtracts an earlier reading. It leaves Heap unchanged.
func (u *Usage) Subtract(v Usage) {
	u.CPUNanos -= v.CPUNanos
	u.ClientCPUNanos -= v.ClientCPUNanos
	u.Switches -= v.Switches
	u.Allocs -= v.Allocs
	u.Bytes -= v.Bytes
	u.Syncs -= v.Syncs
	u.Ops -= v.Ops
}

// Flooded counts the outcomes of the commands that were submitted at a fixed rate to overload a group.
type Flooded struct {
	Seconds   float64 `json:"seconds"`
	Submitted uint64  `json:"submitted"`
	Applied   uint64  `json:"applied"`
	Busy      uint64  `json:"busy"` // refused with raft.ErrBusy
	// Failed counts the commands that failed with an error other than raft.ErrBusy.
	Failed uint64 `json:"failed"`
}

// Single is the timing of one command of a client that runs without any other load.
type Single struct {
	// At is the time from the client's start until it first sent the command.
	At   time.Duration `json:"at"`
	Took time.Duration `json:"took"`
}

// Peak is the most memory that a process has used.
type Peak struct {
	Resident uint64 `json:"resident"` // 0 if the operating system does not report it
	Heap     uint64 `json:"heap"`
}

// Hosted has the statistics that one process reports in the -groups benchmark.
type Hosted struct {
	Leaderless, Led int
	Goroutines      int
	LiveBytes       uint64 // the bytes of heap and stacks in use

	// Written and Failed count the successful and the failed writes of one benchmark step.
	Written, Failed uint64
	PeakDiskBytes   [2]int64
}

// Attempts counts the failed HTTP attempts of the clients in the -sustain benchmark.
type Attempts struct {
	Failed uint64
	// RefusedKeys is the number of failed attempts that found the table of idempotency keys full.
	RefusedKeys uint64
}
