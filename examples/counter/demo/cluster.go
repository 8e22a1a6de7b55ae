package demo

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/examples/counter/service"
	"github.com/jraft-go/jraft/examples/internal/child"
)

// cluster is the members of the demo, each a process that runs "counter node".
type cluster struct {
	dir string
	// flags are passed to every member.
	flags []string
	// fail is called when a process exits unexpectedly.
	fail    func(error)
	members []*process
	// created counts the members created so far, including those that were removed.
	created int
}

// process runs one member. A restart keeps its id, its address and its directory.
type process struct {
	id, addr string
	args     []string
	// run is the latest operating system process. It is nil before the first start.
	run *child.Process
	// ending is set when the demo stops the member's process on purpose, so that the exit is not reported as a failure.
	ending *atomic.Bool

	// paused and cut are true while the user has paused the member, or cut it off, on the web page.
	paused, cut bool
}

func (p *process) httpAddr() string { return service.HTTPAddr(p.addr) }
func (p *process) pid() int         { return p.run.Pid }

// add creates n members and returns them. They are not started yet. The members of the first call form a group. Members
// of later calls wait to be added to that group.
func (c *cluster) add(n int) ([]*process, error) {
	addrs, err := FreeAddrs(n)
	if err != nil {
		return nil, err
	}
	first := len(c.members) == 0
	var added []*process
	var peers []string
	for _, addr := range addrs {
		c.created++
		p := &process{id: fmt.Sprintf("n%d", c.created), addr: addr}
		added, peers = append(added, p), append(peers, p.id+"="+addr)
	}
	for _, p := range added {
		p.args = []string{"node", "--child", "--id", p.id, "--dir", filepath.Join(c.dir, p.id)}
		if first {
			p.args = append(p.args, "--peers", strings.Join(peers, ","))
		} else {
			p.args = append(p.args, "--join", "--addr", p.addr)
		}
		p.args = append(p.args, c.flags...)
	}
	c.members = append(c.members, added...)
	return added, nil
}

// FreeAddrs returns n addresses for which both the Raft port and the HTTP port are free. The ports are below the range
// for outgoing connections, because such a connection could take the port of a member that is down.
func FreeAddrs(n int) (addrs []string, err error) {
	pairs, err := child.FreeAddrs(n, 20000) // each pair is a Raft address and its service.HTTPAddr
	for _, pair := range pairs {
		addrs = append(addrs, pair[0])
	}
	return addrs, err
}

// start starts a member's process. It does not wait until the member answers.
func (c *cluster) start(p *process) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	run, err := child.Start(exec.Command(program, p.args...), c.logFile(p))
	if err != nil {
		return err
	}
	ending := new(atomic.Bool)
	p.run, p.ending = run, ending
	go func() {
		<-run.Exited
		if !ending.Load() {
			c.fail(fmt.Errorf("%s ended by itself (%v), see %s", p.id, run.Err, c.logFile(p)))
		}
	}()
	return nil
}

func (c *cluster) logFile(p *process) string { return filepath.Join(c.dir, p.id+".log") }

// kill ends a member with SIGKILL: it can't write anything more, or hand leadership over.
func (c *cluster) kill(p *process) {
	p.ending.Store(true)
	p.run.Kill()
}

// connect sends each member the addresses that it must not reach. A link is down if the member at either end is cut
// off.
func (c *cluster) connect() {
	for _, p := range c.members {
		var unreachable []string
		for _, other := range c.members {
			if p.cut || other.cut {
				unreachable = append(unreachable, other.addr)
			}
		}
		_, _ = fmt.Fprintln(p.run.Stdin, strings.Join(unreachable, " ")) // fails if the process is dead
	}
}

// stop ends members in an orderly way.
func (c *cluster) stop(members ...*process) {
	started := slices.DeleteFunc(slices.Clone(members),
		func(p *process) bool { return p.run == nil })
	for _, p := range started {
		p.ending.Store(true)
		_ = p.run.Stdin.Close()
		if p.paused {
			// Closing stdin asks a member to exit, but a paused process can't react, so kill it.
			c.kill(p)
		}
	}
	for _, p := range started {
		select {
		case <-p.run.Exited:
		case <-time.After(2 * service.StopTimeout):
			c.kill(p)
		}
	}
	c.members = slices.DeleteFunc(c.members,
		func(p *process) bool { return slices.Contains(members, p) })
}

// httpAddrs returns where the members serve clients.
func (c *cluster) httpAddrs() (addrs []string) {
	for _, p := range c.members {
		addrs = append(addrs, p.httpAddr())
	}
	return addrs
}

// statusTimeout is short, because a member that does not answer quickly is probably dead, and others can be asked.
const statusTimeout = 250 * time.Millisecond

// leader returns the member that leads in the newest term, or nil.
func (c *cluster) leader(ctx context.Context) (leader *process, status service.Status) {
	for _, p := range c.members {
		s, err := c.status(ctx, p)
		if err == nil && s.Leader == s.ID && s.Term > status.Term {
			leader, status = p, s
		}
	}
	return leader, status
}

func (c *cluster) status(ctx context.Context, p *process) (s service.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	_, err = service.Do(ctx, http.DefaultClient, http.MethodGet, p.httpAddr(), "/status", &s)
	return s, err
}

// post asks a member to change the group.
func (p *process) post(ctx context.Context, path string, query url.Values) error {
	var answer any
	_, err := service.Do(ctx, http.DefaultClient, http.MethodPost, p.httpAddr(),
		path+"?"+query.Encode(),
		&answer)
	return err
}

// await waits until a condition holds.
func await(ctx context.Context, what string, condition func() bool) error {
	timeout := time.After(20 * time.Second)
	for !condition() {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-timeout:
			return errors.New("timed out after 20 s waiting " + what)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
