package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// process is the benchmark's handle on a child process, which it controls through standard input and output.
type process struct {
	id       string
	command  *exec.Cmd
	in       io.WriteCloser
	requests *json.Encoder
	answers  *json.Decoder
	addr     string
	ended    bool
	// cgroup is the directory of a cgroup to remove when the process has ended. It is usually empty.
	cgroup string
}

func memberDir(system, id string, o options) string {
	return filepath.Join(o.dirs.Of(control.MemberNumber(id)), system+"-"+id)
}

func startMember(system, id string, o options, more ...string) (*process, error) {
	dir := memberDir(system, id, o)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	args := append([]string{memberCommand, "-id", id, "-dir", dir}, more...)
	if o.recovery.selected {
		args = append(args, "-recovery")
	}
	if system == systems.NameBaselineTCP {
		return startProgram(o.baseline, id, append(args, "-system", systems.NameTCP)...)
	}
	if system == systems.NameBaseline {
		return startProgram(o.baseline, id, append(args, "-system", systems.NameJraft)...)
	}
	if system == systems.NameServiceBaseline {
		return startProgram(o.baseline, id, append(args, "-system", systems.NameService)...)
	}
	if system == systems.NameEtcdServer {
		args = append(args, "-etcd", o.etcd)
	}
	ours := systems.IsJraft(system) || systems.IsService(system)
	suffix := strings.TrimPrefix(system, systems.NameJraft) + "." + id
	if ours && o.cpuProfile != "" {
		args = append(args, "-cpuprofile", o.cpuProfile+suffix)
	}
	if ours && o.memProfile != "" {
		args = append(args, "-memprofile", o.memProfile+suffix)
	}
	return startProcess(id, append(args, "-system", system)...)
}

// startProcess runs this program with other arguments, and waits until it reports its address.
func startProcess(id string, args ...string) (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return startProgram(self, id, args...)
}

func startProgram(program, id string, args ...string) (p *process, err error) {
	p = &process{id: id, command: exec.Command(program, args...)}
	p.command.Stderr = os.Stderr
	p.in, err = p.command.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := p.command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.command.Start(); err != nil {
		return nil, err
	}
	p.requests, p.answers = json.NewEncoder(p.in), json.NewDecoder(out)
	a, err := p.answer()
	if err != nil {
		return nil, errors.Join(err, p.end())
	}
	p.addr = a.Addr
	return p, nil
}

func (p *process) ask(r control.Request) (control.Answer, error) {
	if err := p.requests.Encode(r); err != nil {
		return control.Answer{}, fmt.Errorf("member %s: %s: %w", p.id, r.Op, err)
	}
	a, err := p.answer()
	if err != nil {
		return a, fmt.Errorf("member %s: %s: %w", p.id, r.Op, err)
	}
	return a, nil
}

func (p *process) answer() (a control.Answer, err error) {
	if err := p.answers.Decode(&a); err != nil {
		return a, fmt.Errorf("its process has ended: %w", err)
	}
	if a.Error != "" {
		return a, errors.New(a.Error)
	}
	return a, nil
}

// end closes the standard input of the process, which ends it, and waits. It kills a process that
// hangs.
func (p *process) end() error {
	p.ended = true
	if p.cgroup != "" {
		defer os.Remove(p.cgroup)
	}
	_ = p.in.Close()
	ended := make(chan error, 1)
	go func() { ended <- p.command.Wait() }()
	select {
	case err := <-ended:
		return err
	case <-time.After(stopWithin):
		return errors.Join(fmt.Errorf("member %s did not stop within %v", p.id, stopWithin),
			p.command.Process.Kill(), <-ended)
	}
}

// stop shuts the member down gracefully, unless it has ended.
func (p *process) stop() error {
	if p.ended {
		return nil
	}
	_, err := p.ask(control.Request{Op: control.OpStop})
	return errors.Join(err, p.end())
}

// kill ends the process with SIGKILL.
func (p *process) kill() error {
	err := p.command.Process.Kill()
	// Wait for the process to exit. The error would only say that it was killed.
	_ = p.end()
	return err
}

// askEach sends one request after the other, and returns the last answer.
func (p *process) askEach(requests ...control.Request) (a control.Answer, err error) {
	for _, r := range requests {
		if a, err = p.ask(r); err != nil {
			break
		}
	}
	return a, err
}

// askAll sends a request to several processes at once.
func askAll(processes []*process, r control.Request) ([]control.Answer, error) {
	answers := make([]control.Answer, len(processes))
	return answers, testbed.Together(len(answers), func(i int) (err error) {
		answers[i], err = processes[i].ask(r)
		return err
	})
}

// during makes process p generate the given load while the function step runs. It returns the measured throughput and
// latencies, and the duration of the step.
func (p *process) during(load control.Request, step func() error) (workload.Sample, time.Duration, error) {
	if _, err := p.askEach(load, control.Request{Op: control.OpRecord}); err != nil {
		return workload.Sample{}, 0, err
	}
	began := time.Now()
	failed := step()
	took := time.Since(began)
	a, err := p.ask(control.Request{Op: control.OpMeasure, Forward: load.Forward})
	return a.Sample, took, errors.Join(failed, err)
}

// await polls the member's status until reached returns true.
func (p *process) await(what string, reached func(control.Replica) bool) (r control.Replica, err error) {
	err = poll("member "+p.id+": "+what, func() (bool, error) {
		a, err := p.ask(control.Request{Op: control.OpStatus})
		r = a.Replica
		return err == nil && reached(r), err
	})
	return r, err
}

const (
	pollEvery  = 10 * time.Millisecond
	pollWithin = 5 * time.Minute
)

// poll calls done until it returns true or an error.
func poll(what string, done func() (bool, error)) error {
	for end := time.Now().Add(pollWithin); time.Now().Before(end); <-time.After(pollEvery) {
		if ok, err := done(); ok || err != nil {
			return err
		}
	}
	return fmt.Errorf("%s did not end within %v", what, pollWithin)
}
