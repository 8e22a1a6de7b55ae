package systems

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/pprof"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

func unknown(r control.Request) error { return fmt.Errorf("unknown request %q", r.Op) }

// MemberOptions are the arguments of a member's process.
type MemberOptions struct {
	System, ID, Dir        string
	CPUProfile, MemProfile string
	Groups                 int
	Addr                   string
	Etcd                   string // the path of etcd's server program
	// Recovery configures a library for the -recovery benchmark; see recoverable.
	Recovery bool
	// Fatal ends the process after an error that occurs outside any request.
	Fatal func(error)
}

// member is the state of a child process, which runs one member and executes the benchmark's requests.
type member struct {
	options MemberOptions
	system  system
	load    *workload.Load // nil while no load is running
	done    uint64
	written uint64 // reported as answer.Written
	unknown uint64
	cpu     *os.File // nil unless a CPU profile is being taken
	memory  memoryWatch
}

// RunMember runs one member, and answers the requests from in until the input ends or the member is stopped.
func RunMember(o MemberOptions, in io.Reader, out io.Writer) error {
	s, err := o.newSystem()
	if err != nil {
		return err
	}
	if child, ok := s.(io.Closer); ok {
		defer child.Close()
	}
	addr, err := s.listen(o.ID, o.Dir)
	if err != nil {
		return err
	}
	m := &member{options: o, system: s}
	requests, answers := json.NewDecoder(in), json.NewEncoder(out)
	if err := answers.Encode(control.Answer{Addr: addr}); err != nil {
		return err
	}
	for {
		var r control.Request
		if err := requests.Decode(&r); err != nil {
			return nil // the benchmark has ended
		}
		a, err := m.do(r)
		if err != nil {
			a.Error = err.Error()
		}
		if err := answers.Encode(a); err != nil || r.Op == control.OpStop {
			return err
		}
	}
}

func (m *member) do(r control.Request) (a control.Answer, err error) {
	if s, ok := m.system.(interface{ prepare(control.Request) }); ok && (r.Op == control.OpStart || r.Op == control.OpLoad) {
		s.prepare(r)
	}
	switch r.Op {
	case control.OpStart:
		if err = m.beginProfile(); err == nil {
			err = m.system.start(r.Peers)
		}
	case control.OpState:
		a.Leads, a.Written, a.Unknown = m.system.leads(), m.written, m.unknown
		if s, ok := m.system.(interface{ digest() control.Digest }); ok {
			a.Digest = new(s.digest())
		}
		if s, ok := m.system.(*jraft); ok {
			a.Term = uint64(s.node.Status().Term)
		}
	case control.OpLoad:
		err = m.begin(r)
	case control.OpRecord, control.OpMeasure:
		if m.load == nil {
			return a, errors.New("there is no load to measure")
		} else if r.Op == control.OpRecord {
			m.load.Record()
			return a, nil
		}
		a.Sample, err = m.load.Measure(r.For)
		a.Timeline = m.load.Slots()
		m.note()
		if err == nil && !r.Forward && !m.system.leads() {
			// The member has lost leadership, and forwarded part of the load, so the measurement is invalid.
			err = ErrNotLeader
		}
	case control.OpUsage:
		if s, ok := m.system.(*etcdServer); ok {
			a.Usage = s.usage()
		} else {
			a.Usage = readUsage()
		}
		a.Usage.Syncs, a.Usage.Ops = m.system.syncs(), m.done
		if m.load != nil {
			a.Usage.Ops += m.load.Ops()
		}
	case control.OpPeak:
		a.Peak = m.memory.take()
	case control.OpFlood, control.OpAlone:
		s, ok := m.system.(*jraft)
		if !ok {
			return a, fmt.Errorf("%s has no overload", m.options.System)
		}
		if r.Op == control.OpFlood {
			a.Flooded = s.flood(r.Cell.Bytes, r.Rate, r.For)
		} else {
			a.Singles, err = s.alone(r.Cell.Bytes, r.For)
		}
	case control.OpAdd:
		s, ok := m.system.(*jraft)
		if !ok {
			return a, fmt.Errorf("%s can't add members", m.options.System)
		}
		a.Took, err = s.add(r.Peers[0], r.Rate)
	case control.OpStop:
		err = errors.Join(m.endProfiles(), m.system.stop())
	default:
		a, err = m.doSpecial(r)
		m.written += a.Written
	}
	return a, err
}

// doSpecial handles the requests that only some systems know.
func (m *member) doSpecial(r control.Request) (control.Answer, error) {
	switch s := m.system.(type) {
	case interface {
		do(control.Request) (control.Answer, error)
	}:
		return s.do(r)
	case recoverable:
		if m.options.Recovery {
			return doRecovery(s, r)
		}
	}
	return control.Answer{}, unknown(r)
}

// note adds the counts of the finished load to the member's totals, and discards the load.
func (m *member) note() {
	m.done += m.load.Ops()
	written, failed := m.load.Counts()
	m.written += written
	m.unknown += failed
	m.load = nil
}

func (m *member) begin(r control.Request) error {
	if !r.Forward && !m.system.leads() {
		return ErrNotLeader
	}
	read := m.system.read
	if s, ok := m.system.(*jraft); ok && r.Cell.Kind == workload.KindLease {
		read = s.readByLease
	}
	var submit workload.Submit
	if s, ok := m.system.(asynchronous); ok && r.Cell.IsAsync() {
		var err error
		if submit, err = s.submitter(r.Cell); err != nil {
			return err
		}
	}
	m.load = workload.Start(workload.Options{
		Cell: r.Cell, Apply: m.system.apply, Read: read, Submit: submit,
		Spread: r.Spread, Pause: r.Pause, Every: r.Every, CountFailures: r.CountFailures, Timeline: r.Timeline,
	})
	m.load.Await(r.For)
	return nil
}

func (m *member) beginProfile() (err error) {
	if m.options.CPUProfile == "" {
		return nil
	}
	if m.cpu, err = os.Create(m.options.CPUProfile); err != nil {
		return err
	}
	return pprof.StartCPUProfile(m.cpu)
}

func (m *member) endProfiles() (err error) {
	if m.cpu != nil {
		pprof.StopCPUProfile()
		err = m.cpu.Close()
	}
	if m.options.MemProfile == "" {
		return err
	}
	f, made := os.Create(m.options.MemProfile)
	if made != nil {
		return errors.Join(err, made)
	}
	runtime.GC() // the heap profile shows the state at the last collection
	return errors.Join(err, pprof.WriteHeapProfile(f), f.Close())
}
