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
	Op    string        `json:"op"`
	Peers []peer        `json:"peers,omitempty"` // of opStart and opAdd; of opLoad: the servers
	Cell  cell          `json:"cell"`            // of opLoad, opFlood and opAlone
	For   time.Duration `json:"for,omitempty"`   // of opLoad: to warm up; of the others: to measure
	Rate  float64       `json:"rate,omitempty"`  // of opFlood and opAdd: commands in a second
	// Of opLoad: opMeasure also answers with the latencies over time.
	Timeline bool `json:"timeline,omitempty"`
	// Of opLoad and opMeasure: this member may be a follower, which forwards the load.
	Forward bool `json:"forward,omitempty"`
	// Of opLoad: the clients begin within this time. In lockstep they would all share one request.
	Spread time.Duration `json:"spread,omitempty"`
	// Of opStart: jraft runs with LeaseReads.
	Leases bool `json:"leases,omitempty"`
	// Of opLoad: each client waits so long between two requests.
	Pause time.Duration `json:"pause,omitempty"`
	// Of opFill: commands or keys. Of opLoad: the keys that the clients of servers use.
	Count int `json:"count,omitempty"`
	// Of opGrow: the state's size. Of opStart: node.SnapshotPolicy.BytesPerSecond of a bulkMember.
	Bytes int64 `json:"bytes,omitempty"`
}

const (
	opStart   = "start"
	opState   = "state"
	opLoad    = "load"    // starts the clients, and answers once they are warm
	opRecord  = "record"  // begins the sample before opMeasure
	opMeasure = "measure" // answers with the sample; the clients have ended
	opUsage   = "usage"
	opPeak    = "peak"   // see memoryWatch
	opFlood   = "flood"  // see jraft.flood
	opAlone   = "alone"  // see jraft.alone
	opAdd     = "add"    // see jraft.add
	opCensus  = "census" // see sharded.census
	opWeigh   = "weigh"
	opTrickle = "trickle" // see sharded.trickle
	opSweep   = "sweep"   // see sharded.sweep
	opPress   = "press"   // see sharded.press
	opStop    = "stop"

	opStatus   = "status" // answers with the replica
	opSnapshot = "snapshot"
	opFill     = "fill"
	opGrow     = "grow" // see bulk
	opSum      = "sum"
	opVerify   = "verify"
	opPin      = "pin" // times Snapshot of the state machine; no command may run meanwhile
)

func unknown(r request) error { return fmt.Errorf("unknown request %q", r.Op) }

// replica says how far a member of this library has come.
type replica struct {
	Last, Applied uint64
	Snapshot      uint64 // the last entry of the newest snapshot
	Bytes         int64  // its size
	Arrived       int64  // bytes of the snapshot that is being installed
	Restored      uint64 // the last entry of the snapshot that the state began with
	NoVote        int    // voters that have lost their log
	Elections     uint64 // in which it was a candidate

	Sum    uint32 // of opSum
	Agreed int    // of opVerify: members
}

// answer is one line of JSON on standard output.
type answer struct {
	Error  string `json:"error,omitempty"`
	Addr   string `json:"addr,omitempty"`
	Leads  bool   `json:"leads,omitempty"`
	Sample sample `json:"sample"`
	Usage  usage  `json:"usage"`

	// Of opState. The writes are those that this member's clients have sent since it started.
	Digest  *digest `json:"digest,omitempty"` // nil: the system has no state machine
	Written uint64  `json:"written,omitempty"`
	Unknown uint64  `json:"unknown,omitempty"` // failed, but may have been written

	Timeline []slot        `json:"timeline,omitempty"` // of opMeasure
	Took     time.Duration `json:"took,omitempty"`     // of opAdd and opPin
	Attempts attempts      `json:"attempts,omitzero"`  // of opStatus, from the clients of -sustain
	Replica  replica       `json:"replica,omitzero"`
	Hosted   hosted        `json:"hosted,omitzero"` // see sharded.do

	// Of jraft, for -overload.
	Term    uint64   `json:"term,omitempty"`    // of opState
	Peak    peak     `json:"peak,omitzero"`     // of opPeak
	Flooded flooded  `json:"flooded,omitzero"`  // of opFlood
	Singles []single `json:"singles,omitempty"` // of opAlone
}

// memberOptions are the arguments of a member's process.
type memberOptions struct {
	system, id, dir        string
	cpuProfile, memProfile string
	groups                 int
	addr                   string
	etcd                   string // the program
}

// member is a member's process.
type member struct {
	options memberOptions
	system  system
	load    *load // nil: none
	done    uint64
	written uint64 // see answer
	unknown uint64
	cpu     *os.File // nil: no profile is being taken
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
		a.Timeline = m.load.timeline.close()
		m.note()
		if err == nil && !r.Forward && !m.system.leads() {
			err = errNotLeader // part of the load was forwarded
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

// note adds what the clients have done, who have ended.
func (m *member) note() {
	m.done += m.load.ops()
	for _, c := range m.load.clients {
		m.written += c.written
		m.unknown += c.failed
		if c.err != nil {
			m.unknown++
		}
	}
	m.load = nil
}

func (m *member) begin(r request) error {
	if !r.Forward && !m.system.leads() {
		return errNotLeader
	}
	m.load = startLoad(m.system, r)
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
