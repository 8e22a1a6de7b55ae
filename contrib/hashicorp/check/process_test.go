package check

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	hraft "github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/contrib/hashicorp/raft"
	"github.com/jraft-go/jraft/internal/test/launch"
)

const patience = time.Minute

// role is what a member's process is told.
type role struct {
	Library    library
	Store, Dir string
	Self       raft.Server
	Servers    []raft.Server
	DieAfter   string // a step of watchedStores
	Measured   bool   // default settings, and 64 writers
}

func TestMain(m *testing.M) {
	var r role
	if json.Unmarshal([]byte(os.Getenv("JRAFT_ROLE")), &r) == nil {
		r.play()
		return
	}
	m.Run()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (r role) open() (s stores, t raft.Transport) {
	if r.Store == "raft-wal" {
		s = openAtomicWAL(r.Dir)
	} else {
		s = must(boltdb.NewBoltStore(filepath.Join(r.Dir, "raft.db")))
	}
	if r.DieAfter != "" {
		s = watchedStores{s, func(step string) {
			if step == r.DieAfter {
				fmt.Println("dying")
				_ = must(os.FindProcess(os.Getpid())).Kill()
				select {}
			}
		}}
	}
	if r.Library == theirs {
		return s, must(hraft.NewTCPTransport(string(r.Self.Address), nil, 3, 10*time.Second, nil))
	}
	return s, must(raft.NewTCPTransport(string(r.Self.Address), nil, 3, 10*time.Second, nil))
}

// play runs a member that writes while it leads, and prints each command that is acknowledged.
func (r role) play() {
	c, state, writers := raft.DefaultConfig(), &list{}, 64
	c.LocalID, c.LogLevel = r.Self.ID, "info"
	if !r.Measured {
		const timeout = 200 * time.Millisecond
		c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = timeout, timeout, timeout
		c.SnapshotInterval, c.SnapshotThreshold, c.TrailingLogs, writers = timeout/4, 20, 10, 4
	}
	s, trans := r.open()
	snaps := must(raft.NewFileSnapshotStore(r.Dir, 2, nil))
	member := must(r.Library.start(c, state, s, snaps, trans))
	if r.Servers != nil {
		// A peer may be faster.
		_ = member.BootstrapCluster(raft.Configuration{Servers: r.Servers}).Error()
	}
	write := func() {
		for member.State() == raft.Leader {
			item := fmt.Sprintf("%0128x", rand.Uint64())
			if member.Apply([]byte(item), 0).Error() == nil {
				fmt.Println("acked", item)
			}
			if !r.Measured {
				time.Sleep(5 * time.Millisecond)
			}
		}
	}
	go func() {
		for range member.LeaderCh() {
			for range writers {
				go write()
			}
		}
	}()
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		if in.Text() == "state" {
			fmt.Println("state", strings.Join(state.all(), ","))
		} else {
			member.Apply([]byte(in.Text()), 0)
		}
	}
}

type process struct {
	role
	run    *launch.Process
	states chan []string
	ended  chan struct{} // closed when all its output has been read
}

func (p *process) kill() {
	if p.run != nil {
		p.run.Kill()
		<-p.ended
	}
}

// processes is a group of three real processes under load.
type processes struct {
	testing.TB
	all []*process

	mu     sync.Mutex
	acked  []string
	leader *process // of the last acknowledgement
	deaths int      // by DieAfter
}

func startProcesses(t testing.TB, r role) *processes {
	g := &processes{TB: t}
	for _, addr := range launch.Addrs(t, 3) {
		r.Servers = append(r.Servers,
			raft.Server{ID: raft.ServerID(addr), Address: raft.ServerAddress(addr)})
	}
	for _, r.Self = range r.Servers {
		r.Dir = t.TempDir()
		g.all = append(g.all, &process{role: r})
	}
	g.restart(r.Library, "", g.all...)
	g.progress(50)
	g.check()
	return g
}

// restart kills processes, and then starts them with a library.
func (g *processes) restart(l library, dieAfter string, some ...*process) {
	for _, p := range some {
		p.kill()
	}
	for _, p := range some {
		p.Library, p.DieAfter = l, dieAfter
		cmd := launch.Self([]string{"JRAFT_ROLE=" + string(must(json.Marshal(p.role)))})
		p.run = launch.StartPiped(g, fmt.Sprint(p.Self.ID, " on ", l), cmd)
		p.states, p.ended = make(chan []string, 1), make(chan struct{})
		go g.listen(p, p.run.Stdout)
	}
}

func (g *processes) listen(p *process, out *bufio.Reader) {
	for line, err := out.ReadString('\n'); err == nil; line, err = out.ReadString('\n') {
		g.mu.Lock()
		switch word, rest, _ := strings.Cut(line[:len(line)-1], " "); word {
		case "acked":
			g.acked, g.leader = append(g.acked, rest), p
		case "dying":
			g.deaths++
		case "state":
			p.states <- strings.Split(rest, ",")
		}
		g.mu.Unlock()
	}
	close(p.states)
	close(p.ended)
}

func (g *processes) look() (acked []string, leader *process, deaths int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.acked, g.leader, g.deaths
}

// progress waits for n more acknowledgements, and returns the leader.
func (g *processes) progress(n int) (leader *process) {
	before, _, _ := g.look()
	require.Eventually(g, func() bool {
		var now []string
		now, leader, _ = g.look()
		return len(now) >= len(before)+n
	}, patience, time.Millisecond, "no writes")
	return leader
}

// check waits until every member has all acknowledged commands: once, in the same order, and with
// nothing but commands between them.
func (g *processes) check() {
	acked, _, _ := g.look()
	var previous []string
	for _, p := range g.all {
		for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
			fmt.Fprintln(p.run.Stdin, "state")
			state, alive := <-p.states
			require.True(g, alive, "%s has ended", p.Self.ID)
			has := map[string]bool{}
			for _, item := range state {
				has[item] = true
			}
			if slices.ContainsFunc(acked, func(item string) bool { return !has[item] }) {
				require.True(g, time.Now().Before(deadline), "%s lacks acknowledged writes", p.Self.ID)
				continue
			}
			require.Equal(g, len(has), len(state), "a command was applied twice")
			require.False(g, slices.ContainsFunc(state, func(item string) bool { return len(item) != 128 }))
			n := min(len(state), len(previous))
			require.True(g, slices.Equal(previous[:n], state[:n]), "members differ")
			previous = state
			break
		}
	}
}
