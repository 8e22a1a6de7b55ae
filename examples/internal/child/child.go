// Package child starts and kills the processes of the examples' demos. A service needs none of it.
package child

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync/atomic"
)

// Process is one run of a program.
type Process struct {
	*os.Process
	// Stdin is closed when the demo ends, even if it is killed. A child can exit when it sees that.
	Stdin io.WriteCloser
	// Exited is closed when the process has ended. Err then says how.
	Exited chan struct{}
	Err    error

	logFile string
	killed  atomic.Bool
}

// Start starts a command, and appends its output to a file.
func Start(cmd *exec.Cmd, logFile string) (*Process, error) {
	log, err := os.OpenFile(logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	ports.Lock()
	err = cmd.Start()
	ports.Unlock()
	if err != nil {
		return nil, err
	}
	p := &Process{Process: cmd.Process, Stdin: stdin, Exited: make(chan struct{}), logFile: logFile}
	go func() {
		defer close(p.Exited)
		p.Err = cmd.Wait()
	}()
	return p, nil
}

// Kill ends the process with SIGKILL, and waits for it. A member can't hand leadership over then.
func (p *Process) Kill() {
	p.killed.Store(true)
	_ = p.Process.Kill() // an error means that it has ended
	<-p.Exited
}

// Watch calls fail if the process ends in any other way than by [Process.Kill].
func (p *Process) Watch(fail func(error)) {
	go func() {
		<-p.Exited
		if !p.killed.Load() {
			fail(fmt.Errorf("a process ended by itself (%v), see %s", p.Err, p.logFile))
		}
	}()
}
