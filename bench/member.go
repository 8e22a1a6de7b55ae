package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/pprof"
	"time"
)

// request tells a member's process what to do. It is one line of JSON on standard input. When the
// input ends the process ends, so that no member is left when the benchmark dies.
type request struct {
	Op string `json:"op"`
	// Peers are the members for opStart, the new voter for opAdd, and the servers for opLoad.
	Peers []peer `json:"peers,omitempty"`
	// Cell describes the load for opLoad, opFlood, opAlone and the other requests that write.
	Cell cell `json:"cell"`
	// For is the warm-up time for opLoad, and the measurement time for other requests.
	For time.Duration `json:"for,omitempty"`
	// Rate is the number of commands per second for opFlood and opAdd.
	Rate float64 `json:"rate,omitempty"`
	// Timeline, in opLoad, makes the following opMeasure also return the latencies over time.
	Timeline bool `json:"timeline,omitempty"`
	// Forward, in opLoad and opMeasure, allows the member to be a follower, which forwards the load.
	Forward bool `json:"forward,omitempty"`
	// CountFailures, in opLoad, lets a client go on after any error.
	CountFailures bool `json:"count_failures,omitempty"`
	// Spread, in opLoad, is the period over which the starts of the clients are staggered. Clients that started
	// together would stay in lockstep, and all their requests would share one round trip.
	Spread time.Duration `json:"spread,omitempty"`
	// Leases, in opStart, runs jraft with LeaseReads.
	Leases bool `json:"leases,omitempty"`
	// Pause, in opLoad, is how long each client waits between two requests.
	Pause time.Duration `json:"pause,omitempty"`
	// Count is the number of commands or keys that opFill writes. For opLoad on a key-value server, it is the number of
	// distinct keys that the clients use.
	Count int `json:"count,omitempty"`
	// Bytes is the size of the state to create for opGrow. For opStart and opTune, it is the rate limit of snapshot
	// transfers, in bytes per second.
	Bytes int64 `json:"bytes,omitempty"`
}

const (
	opStart = "start"
	opState = "state"
	// opLoad starts the clients, and responds after the warm-up time.
	opLoad   = "load"
	opRecord = "record" // starts recording latencies before opMeasure
	// opMeasure measures the running clients, stops them, and returns their throughput and latencies.
	opMeasure = "measure"
	opUsage   = "usage"
	// opPeak returns the peak memory use since the previous opPeak.
	opPeak = "peak"
	// opFlood submits commands at a fixed rate, without waiting for their results.
	opFlood = "flood"
	// opAlone runs a single client, which retries commands that are rejected with raft.ErrBusy.
	opAlone = "alone"
	// opAdd measures how long it takes to add a voter under load.
	opAdd = "add"
	// opCensus records which groups the process leads.
	opCensus = "census"
	opWeigh  = "weigh"
	// opTrickle writes to random groups at a low, fixed rate.
	opTrickle = "trickle"
	// opSweep writes once to every group.
	opSweep = "sweep"
	// opPress puts load on just one of the process's groups.
	opPress = "press"
	opStop  = "stop"

	opStatus   = "status" // answers with answer.Replica
	opSnapshot = "snapshot"
	opFill     = "fill"
	// opGrow creates a large state: a file of random bytes on every member.
	opGrow = "grow"
	opSum  = "sum"

	// opTune sets the rate limit of snapshot transfers to request.Bytes. It also sets Snapshot.TrailingEntries so that
	// compaction keeps no extra log entries behind a snapshot.
	opTune = "tune"
)

func unknown(r request) error { return fmt.Errorf("unknown request %q", r.Op) }

// replica is the status that a jraft member reports to the benchmark, mainly its log and snapshot progress.
type replica struct {
	Last, Applied uint64
	Snapshot      uint64 // the last index of the newest snapshot
	// Bytes is the size of the newest snapshot.
	Bytes int64
	// Arrived is how many bytes of an incoming snapshot have been received so far.
	Arrived  int64
	Restored uint64 // the last index of the latest restored snapshot
	// NoVote is the number of voters that have lost their log, and so may not vote until they have caught up.
	NoVote int

	Sum uint32 // for opSum, the checksum of the state
}

// answer is a process's response to a request. It is one line of JSON on standard output.
type answer struct {
	Error  string `json:"error,omitempty"`
	Addr   string `json:"addr,omitempty"`
	Leads  bool   `json:"leads,omitempty"`
	Sample sample `json:"sample"`
	Usage  usage  `json:"usage"`

	// Digest, Written and Unknown are set in the response to opState. Digest summarizes the applied commands. Written
	// and Unknown count the writes that this member's clients have sent since it started.
	Digest  *digest `json:"digest,omitempty"` // nil if the system has no state machine
	Written uint64  `json:"written,omitempty"`
	// Unknown counts the writes that returned an error, but may have been applied.
	Unknown uint64 `json:"unknown,omitempty"`

	Timeline []slot        `json:"timeline,omitempty"` // answers opMeasure
	Took     time.Duration `json:"took,omitempty"`     // answers opAdd
	// Attempts counts failed HTTP attempts. Only the client process of the -sustain benchmark sets it, in response to
	// opStatus.
	Attempts attempts `json:"attempts,omitzero"`
	Replica  replica  `json:"replica,omitzero"`
	// Hosted holds the results of a process that runs many groups, in the -groups benchmark.
	Hosted hosted `json:"hosted,omitzero"`

	// The following fields are mainly used by the overload benchmark (flag -overload).
	Term    uint64   `json:"term,omitempty"`    // answers opState and opStatus
	Peak    peak     `json:"peak,omitzero"`     // answers opPeak
	Flooded flooded  `json:"flooded,omitzero"`  // answers opFlood
	Singles []single `json:"singles,omitempty"` // answers opAlone
}

// memberOptions are the arguments of a member's process.
type memberOptions struct {
	system, id, dir        string
	cpuProfile, memProfile string
	groups                 int
	addr                   string
	etcd                   string // the path of etcd's server program
	// fatal ends the process after an error that occurs outside any request.
	fatal func(error)
}

// member is the state of a child process, which runs one member and executes the benchmark's requests.
type member struct {
	options memberOptions
	system  system
	load    *load // nil while no load is running
	done    uint64
	written uint64 // reported as answer.Written
	unknown uint64
	cpu     *os.File // nil unless a CPU profile is being taken
	memory  memoryWatch
}

func runMember(o memberOptions, in io.Reader, out io.Writer) error {
	s, err := o.newSystem()
	if err != nil {
		return err
	}
	if child, ok := s.(io.Closer); ok {
		defer child.Close()
	}
	addr, err := s.listen(o.id, o.dir)
	if err != nil {
		return err
	}
	m := &member{options: o, system: s}
	requests, answers := json.NewDecoder(in), json.NewEncoder(out)
	if err := answers.Encode(answer{Addr: addr}); err != nil {
		return err
	}
	for {
		var r request
		if err := requests.Decode(&r); err != nil {
			return nil // the benchmark has ended
		}
		a, err := m.do(r)
		if err != nil {
			a.Error = err.Error()
		}
		if err := answers.Encode(a); err != nil || r.Op == opStop {
			return err
		}
	}
}

func (m *member) do(r request) (a answer, err error) {
	if s, ok := m.system.(interface{ prepare(request) }); ok && (r.Op == opStart || r.Op == opLoad) {
		s.prepare(r)
	}
	switch r.Op {
	case opStart:
		if err = m.beginProfile(); err == nil {
			err = m.system.start(r.Peers)
		}
	case opState:
		a.Leads, a.Written, a.Unknown = m.system.leads(), m.written, m.unknown
		if s, ok := m.system.(interface{ digest() digest }); ok {
			a.Digest = new(s.digest())
		}
		if s, ok := m.system.(*jraft); ok {
			a.Term = uint64(s.node.Status().Term)
		}
	case opLoad:
		err = m.begin(r)
	case opRecord, opMeasure:
		if m.load == nil {
			return a, errors.New("there is no load to measure")
		} else if r.Op == opRecord {
			m.load.record()
			return a, nil
		}
		a.Sample, err = m.load.measure(r.For)
		a.Timeline = m.load.slots()
		m.note()
		if err == nil && !r.Forward && !m.system.leads() {
			// The member has lost leadership, and forwarded part of the load, so the measurement is invalid.
			err = errNotLeader
		}
	case opUsage:
		if s, ok := m.system.(*etcdServer); ok {
			a.Usage = s.usage()
		} else {
			a.Usage = readUsage()
		}
		a.Usage.Syncs, a.Usage.Ops = m.system.syncs(), m.done
		if m.load != nil {
			a.Usage.Ops += m.load.ops()
		}
	case opPeak:
		a.Peak = m.memory.take()
	case opFlood, opAlone:
		s, ok := m.system.(*jraft)
		if !ok {
			return a, fmt.Errorf("%s has no overload", m.options.system)
		}
		if r.Op == opFlood {
			a.Flooded = s.flood(r.Cell.Bytes, r.Rate, r.For)
		} else {
			a.Singles, err = s.alone(r.Cell.Bytes, r.For)
		}
	case opAdd:
		s, ok := m.system.(*jraft)
		if !ok {
			return a, fmt.Errorf("%s can't add members", m.options.system)
		}
		a.Took, err = s.add(r.Peers[0], r.Rate)
	case opStop:
		err = errors.Join(m.endProfiles(), m.system.stop())
	default:
		s, ok := m.system.(interface{ do(request) (answer, error) })
		if !ok {
			return a, unknown(r)
		}
		a, err = s.do(r)
		m.written += a.Written
	}
	return a, err
}

// note adds the counts of the finished load to the member's totals, and discards the load.
func (m *member) note() {
	m.done += m.load.ops()
	written, failed := m.load.counts()
	m.written += written
	m.unknown += failed
	m.load = nil
}

func (m *member) begin(r request) error {
	if !r.Forward && !m.system.leads() {
		return errNotLeader
	}
	read := m.system.read
	if s, ok := m.system.(*jraft); ok && r.Cell.Kind == kindLease {
		read = s.readByLease
	}
	m.load = startLoad(loadOptions{
		cell: r.Cell, apply: m.system.apply, read: read,
		spread: r.Spread, pause: r.Pause, countFailures: r.CountFailures, timeline: r.Timeline,
	})
	m.load.await(r.For)
	return nil
}

func (m *member) beginProfile() (err error) {
	if m.options.cpuProfile == "" {
		return nil
	}
	if m.cpu, err = os.Create(m.options.cpuProfile); err != nil {
		return err
	}
	return pprof.StartCPUProfile(m.cpu)
}

func (m *member) endProfiles() (err error) {
	if m.cpu != nil {
		pprof.StopCPUProfile()
		err = m.cpu.Close()
	}
	if m.options.memProfile == "" {
		return err
	}
	f, made := os.Create(m.options.memProfile)
	if made != nil {
		return errors.Join(err, made)
	}
	runtime.GC() // the heap profile shows the state at the last collection
	return errors.Join(err, pprof.WriteHeapProfile(f), f.Close())
}
