package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/jraft-go/jraft/client/grpcclient"
	"github.com/jraft-go/jraft/examples/grpc/internal/counterpb"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/pki"
)

// asProgram makes the test binary run as the example's program.
const asProgram = "JRAFT_TEST_COUNTER=1"

// tools is the directory of the raftctl that all tests share.
var tools string

func TestMain(m *testing.M) {
	if name, value, _ := strings.Cut(asProgram, "="); os.Getenv(name) == value {
		main()
		return
	}
	var err error
	if tools, err = os.MkdirTemp("", "raftctl"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(tools)
	m.Run()
}

// group is a group of real processes, set up as README.md says.
type group struct {
	t       *testing.T
	dir     string
	peers   []raft.Peer
	admins  []string
	members []*launch.Process
	// creds are those of a client, whose certificate is from the clients' authority.
	creds  credentials.TransportCredentials
	client counterpb.CounterClient
}

func startGroup(t *testing.T, size int) *group {
	g := &group{t: t, dir: t.TempDir(), admins: launch.Addrs(t, size), members: make([]*launch.Process, size)}
	g.raftctl("cert authority members.pem")
	g.raftctl("cert authority clients.pem")
	g.raftctl("cert member tls/app --authority clients.pem --cluster clients --id app --host localhost")
	for i := range size {
		p := raft.Peer{ID: raft.PeerID(fmt.Sprint("n", i+1)), Addr: launch.Addr(t)}
		g.raftctl(fmt.Sprintf("cert member tls/%s --authority members.pem --cluster counter --id %[1]s --host 127.0.0.1", p.ID))
		g.peers = append(g.peers, p)
	}
	g.start(0, "--bootstrap")
	for i := 1; i < size; i++ {
		g.start(i)
	}
	g.creds = g.credentials("tls/app")
	var addrs []string
	for _, p := range g.peers {
		addrs = append(addrs, p.Addr)
	}
	conn, err := grpcclient.New(addrs, grpc.WithTransportCredentials(g.creds))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	g.client = counterpb.NewCounterClient(conn)
	g.leader()
	return g
}

func (g *group) credentials(dir string) credentials.TransportCredentials {
	config, err := pki.MutualTLS(filepath.Join(g.dir, dir), filepath.Join(g.dir, "tls/n1/ca.crt"))
	require.NoError(g.t, err)
	return credentials.NewTLS(config)
}

func (g *group) raftctl(args string) string {
	program := filepath.Join(tools, "raftctl.exe")
	if _, err := os.Stat(program); err != nil {
		launch.Compile(g.t, "../../cmd/raftctl", program, ".")
	}
	cmd := exec.Command(program, strings.Fields(args)...)
	cmd.Dir = g.dir
	cmd.Env = append(os.Environ(), "RAFTCTL_ADDR=http://"+strings.Join(g.admins, "/raft,http://")+"/raft",
		"RAFTCTL_HEADER=Authorization: Bearer secret")
	out, err := cmd.CombinedOutput()
	require.NoError(g.t, err, "raftctl %s: %s", args, out)
	return string(out)
}

func (g *group) command(args ...string) *exec.Cmd {
	var peers []string
	for _, p := range g.peers {
		peers = append(peers, string(p.ID)+"="+p.Addr)
	}
	cmd := launch.Self([]string{asProgram, "COUNTER_PASSWORD=secret"}, append([]string{"--peers", strings.Join(peers, ",")}, args...)...)
	cmd.Dir = g.dir
	return cmd
}

func (g *group) start(i int, flags ...string) {
	id := string(g.peers[i].ID)
	g.members[i] = launch.Start(g.t, id, g.command(append(flags, "--id", id, "--dir", "data/"+id, "--tls", "tls/"+id,
		"--trust", "tls/app/ca.crt", "--admin", g.admins[i], "serve")...))
	g.members[i].AwaitLog("serves on")
}

// connect returns a connection to one member, which neither retries nor waits for the member.
func (g *group) connect(i int, creds credentials.TransportCredentials) *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///"+g.peers[i].Addr, grpc.WithTransportCredentials(creds))
	require.NoError(g.t, err)
	g.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// getFrom waits until one member answers a read, and returns the value.
func (g *group) getFrom(i int) (value int64) {
	member := counterpb.NewCounterClient(g.connect(i, g.creds))
	launch.Await(g.t, "the member answers", func() error {
		reply, err := member.Get(g.t.Context(), &counterpb.GetRequest{})
		value = reply.GetValue()
		return err
	})
	return value
}

func withKey(ctx context.Context, key string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "idempotency-key", key)
}

// leader waits until a member says that it leads, and returns its index. No member may be frozen.
func (g *group) leader() (leader int) {
	launch.Await(g.t, "a member leads", func() error {
		for i := range g.peers {
			conn := g.connect(i, g.creds)
			reply, _ := healthpb.NewHealthClient(conn).Check(g.t.Context(), &healthpb.HealthCheckRequest{Service: "raft.leader/default"})
			_ = conn.Close()
			if reply.GetStatus() == healthpb.HealthCheckResponse_SERVING {
				leader = i
				return nil
			}
		}
		return errors.New("none does")
	})
	return leader
}

// awaitSync waits until a member has its whole log on its disk. A member can apply an entry and
// acknowledge it earlier, because the disks of any majority commit it.
func (g *group) awaitSync(i int) {
	launch.Await(g.t, "the member syncs its log", func() error {
		response, err := http.Get("http://" + g.admins[i] + "/raft/status")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		require.Equal(g.t, http.StatusOK, response.StatusCode)
		var status struct {
			Log struct{ Durable, Last raft.Index }
		}
		require.NoError(g.t, json.NewDecoder(response.Body).Decode(&status))
		if status.Log.Durable < status.Log.Last {
			return fmt.Errorf("it has synced %d of %d entries", status.Log.Durable, status.Log.Last)
		}
		return nil
	})
}

// load is a number of callers that each add 1, again and again.
type load struct {
	g       *group
	callers sync.WaitGroup
	stopped atomic.Bool
	calls   atomic.Int64
	// values has the results of all calls as its keys.
	values sync.Map
}

func (g *group) startLoad(addOne func(context.Context) (*counterpb.Value, error)) *load {
	l := &load{g: g}
	for range 4 {
		l.callers.Go(func() {
			for !l.stopped.Load() {
				ctx, cancel := context.WithTimeout(context.Background(), launch.Patience)
				reply, err := addOne(ctx)
				cancel()
				if err != nil {
					g.t.Errorf("a call has failed: %v", err)
					return
				}
				if _, seen := l.values.LoadOrStore(reply.Value, true); seen {
					g.t.Errorf("two calls have returned %d", reply.Value)
				}
				l.calls.Add(1)
				time.Sleep(time.Millisecond)
			}
		})
	}
	g.t.Cleanup(l.stop)
	l.awaitProgress()
	return l
}

func (g *group) addOne(ctx context.Context) (*counterpb.Value, error) {
	return g.client.IncrementAndGet(ctx, &request{Delta: 1})
}

func (l *load) awaitProgress() {
	goal := l.calls.Load() + 50
	launch.Await(l.g.t, "more calls succeed", func() error {
		if left := goal - l.calls.Load(); left > 0 {
			return fmt.Errorf("%d are missing", left)
		}
		return nil
	})
}

func (l *load) stop() {
	l.stopped.Store(true)
	l.callers.Wait()
}

// requireEachCallCountedOnce stops the load, and compares the counter with the number of calls.
func (l *load) requireEachCallCountedOnce() {
	l.awaitProgress()
	l.stop()
	reply, err := l.g.client.Get(l.g.t.Context(), &counterpb.GetRequest{})
	require.NoError(l.g.t, err)
	require.Equal(l.g.t, l.calls.Load(), reply.Value)
}
