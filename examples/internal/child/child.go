// Package child starts and kills the processes of the examples' demos. A service needs none of it.
package child

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
)

// Process is one run of a program.
type Process struct {
	*os.Process
	// Stdin is closed when the demo ends, even if it is killed. A child can exit when it sees that.
	Stdin io.WriteCloser
	// Exited is closed when the process has ended. Err then says how.
	Exited chan struct{}
	Err    error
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
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{Process: cmd.Process, Stdin: stdin, Exited: make(chan struct{})}
	go func() {
		defer close(p.Exited)
		p.Err = cmd.Wait()
	}()
	return p, nil
}

// Kill ends the process with SIGKILL, and waits for it. A member can't hand leadership over then.
func (p *Process) Kill() {
	_ = p.Process.Kill() // an error means that it has ended
	<-p.Exited
}

// FreeAddrs returns n pairs of free loopback addresses. In each pair, the second port is 1000 above the first. All
// ports are between low and low+8000. Keep that range below 32768, or an outgoing connection could take the port of a
// process that is down.
func FreeAddrs(n, low int) (pairs [][2]string, err error) {
	for range 1000 {
		var pair [2]string
		port := low + rand.IntN(7000)
		for i := range pair {
			pair[i] = fmt.Sprint("127.0.0.1:", port+1000*i)
			var l net.Listener
			if l, err = net.Listen("tcp", pair[i]); err != nil {
				break
			}
			defer l.Close() // only at the end, so that no port is found twice
		}
		if err != nil {
			continue
		}
		if pairs = append(pairs, pair); len(pairs) == n {
			return pairs, nil
		}
	}
	return nil, fmt.Errorf("no free ports: %w", err)
}
