package sofatest

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/contrib/sofajraft"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// memberVariable is set in the environment of a process that is a member.
const memberVariable = "SOFATEST_MEMBER"

// Main is the entry point for the child processes in which [Start] runs Go members. Call it first in main, or in
// TestMain. In such a child process it runs the member, and returns true and the code with which the process must exit.
// In any other process it returns false at once.
func Main() (code int, ran bool) {
	if os.Getenv(memberVariable) == "" {
		return 0, false
	}
	if err := run(os.Args[2], os.Args[4], os.Args[5:]); err != nil {
		tell(map[string]any{"event": "error", "op": "start", "error": err.Error()})
		return 1, true
	}
	return 0, true
}

var output sync.Mutex

func tell(event map[string]any) {
	output.Lock()
	defer output.Unlock()
	b, _ := json.Marshal(event) // can't fail for strings, numbers and booleans
	fmt.Println(string(b))
}

// peer is the Go equivalent of the program in Peer.java.
type peer struct {
	n       *node.Node
	machine *Counter
	client  int64 // the client id for commands, which is new at each start
	last    atomic.Int64
}

func run(port, dir string, more []string) (err error) {
	timeout, every, ours := time.Second, time.Duration(0), false
	for _, o := range more {
		name, value, _ := strings.Cut(o, "=")
		n, err := strconv.Atoi(value)
		switch name {
		case "timeout":
			timeout = time.Duration(n) * time.Millisecond
		case "snapshot":
			every = time.Duration(n) * time.Second
		case "transport":
			ours = n == 1
		}
		if err != nil {
			return err
		}
	}
	file, err := os.OpenFile(filepath.Join(dir, LogFile), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	logger := slog.New(slog.NewTextHandler(file, nil))
	addr := "127.0.0.1:" + port
	t, err := listen(addr, dir, timeout, ours, logger)
	if err != nil {
		return err
	}
	p := &peer{machine: NewCounter(), client: time.Now().UnixNano()}
	p.n, err = node.Start(node.Options{
		ID: memberID(addr), Group: "counter", Dir: filepath.Join(dir, "member"), StateMachine: p.machine,
		Transport: t, ElectionTimeout: timeout, MaxCommandBytes: 1 << 20, Logger: logger,
		Snapshot: node.SnapshotPolicy{Every: every, Keep: 1, TrailingEntries: -1},
	})
	if err != nil {
		return errors.Join(err, t.Close())
	}
	if t, ok := t.(*sofajraft.Transport); ok {
		t.ServeCLI(p.n)
	}
	tell(map[string]any{"event": "ready"})
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		if w := append(strings.Fields(lines.Text()), "", "", ""); w[0] == "quit" {
			break
		} else if w[0] != "" {
			go p.do(w[0], w[1], w[2])
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return errors.Join(p.n.Stop(ctx), t.Close())
}

// listen returns a transport that speaks sofa-jraft's protocol. If the flag "ours" is set, it returns this library's
// native gRPC transport instead, for a group without Java members.
func listen(
	addr, dir string, timeout time.Duration, ours bool, logger *slog.Logger,
) (transport.Transport, error) {
	if ours {
		return grpctransport.Listen(addr)
	}
	return sofajraft.Listen(addr, sofajraft.Options{
		Dir: filepath.Join(dir, "transport"), ElectionTimeout: timeout, Logger: logger,
	})
}

func memberID(addr string) raft.PeerID { return raft.PeerID(strings.ReplaceAll(addr, ":", "_")) }

// do executes a command from standard input. Peer.java has the same commands.
func (p *peer) do(op, arg, more string) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	n, _ := strconv.ParseInt(arg, 10, 64) // a command with a bad number adds 0
	e := map[string]any{"event": "result", "op": op}
	var err error
	switch op {
	case "add":
		_, err = p.n.Apply(ctx, Command(n, p.client, p.last.Add(1)))
	case "apply":
		sequence, _ := strconv.ParseInt(more, 10, 64)
		e["client"], e["sequence"] = arg, more
		_, err = p.n.Apply(ctx, Command(1, n, sequence))
	case "load":
		e["event"], e["n"], e["failed"] = op, n, p.load(n)
	case "get":
		var value int64
		if _, err = p.n.Read(ctx); err == nil {
			value = p.machine.State().Value
		}
		e["event"], e["value"] = op, value
	case "session":
		_, err = p.n.NewSession(ctx)
	case "snapshot":
		_, err = p.n.Snapshot(ctx)
	// "health n" fails unless the group is healthy, and can tolerate the loss of exactly n more voters. Only Go members
	// support this command.
	case "health":
		if h := p.n.Health(); !h.OK() || int64(h.Spare) != n {
			err = fmt.Errorf("%+v", h)
		}
	case "status":
		s, state := p.n.Status(), p.machine.State()
		e["event"], e["state"] = op, "STATE_"+strings.ToUpper(s.Role.String())
		e["leader"], e["applied"] = s.Leader.Addr, s.Applied
		e["value"], e["count"], e["index"] = state.Value, state.Count, state.Index
		e["hash"] = fmt.Sprintf("%016x", state.Hash)
	default:
		err = p.manage(ctx, op, arg)
	}
	e["ok"] = err == nil
	if err != nil {
		e["error"] = err.Error()
	}
	tell(e)
}

func (p *peer) manage(ctx context.Context, op, addr string) (err error) {
	id := memberID(addr)
	who := raft.Peer{ID: id, Addr: addr}
	switch op {
	case "transfer":
		_, err = p.n.TransferLeadership(ctx, id)
	case "add-peer":
		_, err = p.n.ChangePeers(ctx, node.Add(who))
	case "remove-peer", "remove-learner":
		_, err = p.n.ChangePeers(ctx, node.Remove(id))
	case "add-learner":
		_, err = p.n.ChangePeers(ctx, node.AddLearner(who))
	default:
		err = errors.New("unknown command")
	}
	return err
}

// load submits n commands that each increment the counter, and returns how many of them failed.
func (p *peer) load(n int64) int64 {
	var wg sync.WaitGroup
	var failed atomic.Int64
	room := make(chan struct{}, 256)
	// The counter deduplicates commands by client and sequence number. Use a separate client ID, so that this load
	// can't make a concurrent "add" command look like a duplicate.
	client := p.client + 1
	for range n {
		room <- struct{}{}
		wg.Add(1)
		p.n.Submit(Command(1, client, p.last.Add(1)), func(_ node.Result, err error) {
			if err != nil {
				failed.Add(1)
			}
			<-room
			wg.Done()
		})
	}
	wg.Wait()
	return failed.Load()
}
