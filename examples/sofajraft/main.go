// Sofajraft shows a member of this library in a group of sofa-jraft, the Java library.
//
//	cd examples/sofajraft && go run .
//
// It starts two members in Java and one here, kills the leader, transfers leadership to Go and
// back, and compares the states. It needs a JDK of version 25 or later and Maven, and says so if
// they are missing. docs/migrate/FROM_SOFA_JRAFT.md#migrate-a-running-group explains how to move a group of your own.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jraft-go/jraft/contrib/sofajraft"
	"github.com/jraft-go/jraft/contrib/sofajraft/sofatest"
	"github.com/jraft-go/jraft/node"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "sofajraft:", err)
		os.Exit(1)
	}
}

func run() error {
	dir, err := os.MkdirTemp("", "sofajraft-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	fmt.Println("starting two members in Java; the first time this builds them, which takes a while")
	s := show{dir: dir}
	defer s.close()
	if err := s.startJava(); err != nil {
		return err
	}
	for _, step := range []func() error{
		s.join, s.killLeader, s.leadInGo, s.handBack, s.compare,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// goMember is a member that runs this library. Only its transport is special: it speaks the protocol of sofa-jraft.
type goMember struct {
	*node.Node
	transport *sofajraft.Transport
	counter   *sofatest.Counter
}

func startGo(addr, dir string) (*goMember, error) {
	t, err := sofajraft.Listen(addr, sofajraft.Options{Dir: filepath.Join(dir, "transport")})
	if err != nil {
		return nil, err
	}
	counter := sofatest.NewCounter()
	n, err := node.Start(node.Options{
		ID: t.ID(), Group: "counter", Dir: filepath.Join(dir, "member"),
		StateMachine: counter, Transport: t, MaxCommandBytes: 1 << 20,
	})
	if err != nil {
		return nil, errors.Join(err, t.Close())
	}
	t.ServeCLI(n) // so that Java programs can manage the group while this member leads
	return &goMember{n, t, counter}, nil
}

func (m *goMember) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return errors.Join(m.Stop(ctx), m.transport.Close())
}

// show is the state of the demonstration: the members, and the sum that was added to the counter.
type show struct {
	dir  string
	java []*sofatest.Member
	here *goMember
	led  *sofatest.Member // the Java member that was last seen leading
	sum  int64
}

// client is the ID of the only client that writes.
const client = 1

func (s *show) close() {
	if s.here != nil {
		if err := s.here.stop(); err != nil {
			fmt.Fprintln(os.Stderr, "stop the member in Go:", err)
		}
	}
	for _, m := range s.java {
		m.Kill()
	}
}

func (s *show) startJava() error {
	first, err1 := sofatest.FreeAddr()
	second, err2 := sofatest.FreeAddr()
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	for _, addr := range []string{first, second} {
		m, err := sofatest.Start(sofatest.Options{
			Addr: addr, Peers: first + "," + second, Dir: filepath.Join(s.dir, "java-"+addr[10:]),
		})
		if err != nil {
			return err
		}
		s.java = append(s.java, m)
		fmt.Println("  Java member at", addr)
	}
	return s.write()
}

// await repeats a step until it succeeds, because a leader may reject requests right after an election.
func await(what string, step func() bool) error {
	const patience = time.Minute
	again := time.NewTicker(100 * time.Millisecond)
	defer again.Stop()
	for began := time.Now(); !step(); <-again.C {
		if time.Since(began) > patience {
			return fmt.Errorf("timed out after %v waiting until %s", patience, what)
		}
	}
	return nil
}

// leader returns the Java member that leads, or nil.
func (s *show) leader() *sofatest.Member {
	for _, m := range s.java {
		if m.Leads() {
			return m
		}
	}
	return nil
}

// write adds 1 to the counter a hundred times, through the current leader. Each command has a sequence number, which
// the counter accepts only once, so the client can repeat a command until it is acknowledged.
func (s *show) write() error {
	const n = 100
	who := ""
	for range n {
		s.sum++
		err := await("a command is acknowledged", func() (ok bool) {
			ok, who = s.add(s.sum)
			return ok
		})
		if err != nil {
			return err
		}
	}
	fmt.Printf("  %d commands, led by %s\n", n, who)
	return nil
}

// add sends one command to the leader.
func (s *show) add(number int64) (acknowledged bool, leader string) {
	if s.here != nil && s.here.Status().Role == node.Leader {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_, err := s.here.Apply(ctx, sofatest.Command(1, client, number))
		return err == nil, "Go"
	}
	if s.led == nil || !s.led.Leads() {
		s.led = s.leader()
	}
	if s.led == nil {
		return false, ""
	}
	e, err := s.led.Do(fmt.Sprintf("apply %d %d", client, number))
	return err == nil && e.OK, "Java"
}

func (s *show) join() error {
	addr, err := sofatest.FreeAddr()
	if err != nil {
		return err
	}
	fmt.Println("a member in Go joins, at", addr)
	if s.here, err = startGo(addr, filepath.Join(s.dir, "go")); err != nil {
		return err
	}
	err = await("the member in Go is added", func() bool {
		l := s.leader()
		if l == nil {
			return false
		}
		e, err := l.Do("add-peer " + addr)
		return err == nil && e.OK
	})
	return errors.Join(err, s.write())
}

func (s *show) killLeader() error {
	fmt.Println("kill -9 of the leader, in Java")
	for i, m := range s.java {
		if !m.Leads() {
			continue
		}
		m.Kill()
		if err := s.write(); err != nil {
			return err
		}
		again, err := m.Restart()
		if err != nil {
			return err
		}
		s.java[i] = again
		return nil
	}
	return errors.New("no member in Java leads")
}

func (s *show) leadInGo() error {
	fmt.Println("leadership goes to Go")
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	err := await("the member in Go leads", func() bool {
		// The Go member requests leadership for itself. A follower forwards the request to the leader.
		_, err := s.here.TransferLeadership(ctx, s.here.Status().ID)
		return err == nil
	})
	return errors.Join(err, s.write())
}

func (s *show) handBack() error {
	fmt.Println("and back to Java")
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	err := await("a member in Java leads", func() bool {
		_, err := s.here.TransferLeadership(ctx, "") // the leader chooses the best of the other members
		return err == nil
	})
	return errors.Join(err, s.write())
}

func (s *show) compare() error {
	fmt.Println("the states, with a hash over every command and its place in the log:")
	return await(fmt.Sprintf("all states are the same, with the value %d", s.sum), func() bool {
		here := s.here.counter.State()
		lines := fmt.Sprintf("  Go    value %d  hash %016x\n", here.Value, here.Hash)
		same := here.Value == s.sum
		for _, m := range s.java {
			e, err := m.Status()
			same = same && err == nil && e.Hash == fmt.Sprintf("%016x", here.Hash)
			lines += fmt.Sprintf("  Java  value %d  hash %s\n", e.Value, e.Hash)
		}
		if same {
			fmt.Print(lines, "all the same\n")
		}
		return same
	})
}
