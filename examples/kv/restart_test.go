//go:build unix

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// process is a member in a process of its own.
type process struct {
	*exec.Cmd
	http string
	args []string
}

func (p *process) start(t *testing.T) {
	p.Cmd = exec.Command(os.Args[0], p.args...)
	p.Env = append(os.Environ(), "KV_PASSWORD=secret")
	log := &strings.Builder{}
	p.Stdout, p.Stderr = log, log
	require.NoError(t, p.Start())
	t.Cleanup(func() {
		_ = p.Process.Kill()
		_ = p.Wait()
		if t.Failed() {
			t.Log(p.http + ":\n" + log.String())
		}
	})
}

func (p *process) ready() bool {
	r, err := http.Get("http://" + p.http + "/raft/readyz")
	if err == nil {
		r.Body.Close()
	}
	return err == nil && r.StatusCode == http.StatusOK
}

func (p *process) awaitReady(t *testing.T) {
	t.Helper()
	require.Eventually(t, p.ready, time.Minute, 10*time.Millisecond)
}

// balancer connects clients to members that are ready, as a service of Kubernetes does. It does not
// see their requests: a connection stays where it is until the client or the member closes it.
type balancer []*process

// client returns a client whose first connection goes to member i, or to the next that is ready.
func (b balancer) client(i int) *http.Client {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		for ; ctx.Err() == nil; i++ {
			if p := b[i%len(b)]; p.ready() {
				return new(net.Dialer).DialContext(ctx, network, p.http)
			}
		}
		return nil, ctx.Err()
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial}}
}

func do(c *http.Client, method, path, body string) (string, error) {
	r, err := http.NewRequest(method, "http://kv"+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := c.Do(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s %s", method, path, response.Status, text)
	}
	return string(text), err
}

// taken has the addresses that tests use, although nobody may listen there at the moment.
var taken sync.Map

func freeAddrs(t *testing.T, n int) (addrs []string) {
	for len(addrs) < n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		require.NoError(t, l.Close())
		if _, used := taken.LoadOrStore(l.Addr().String(), true); !used {
			addrs = append(addrs, l.Addr().String())
		}
	}
	return addrs
}

// TestRollingRestart: three members begin a group, and a fourth joins, all with the same flags.
// Then each is restarted in turn, the leader too. No request of a client fails in the meantime, and
// each read has the write before it.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	var members balancer
	addrs := freeAddrs(t, 8)
	peers := fmt.Sprintf("a=%s,b=%s,c=%s", addrs[0], addrs[1], addrs[2])
	for i, id := range []string{"a", "b", "c", "d"} {
		p := &process{http: addrs[4+i], args: []string{"member", "--id", id, "--peers", peers,
			"--addr", addrs[i], "--http", addrs[4+i], "--dir", t.TempDir(), "--drain", "500ms"}}
		p.start(t)
		members = append(members, p)
	}
	members[0].awaitReady(t)
	add := "http://:secret@" + members[0].http + "/raft/members?add=d=" + addrs[3]
	r, err := http.NewRequest("POST", add, nil)
	require.NoError(t, err)
	joined, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	require.NoError(t, joined.Body.Close())
	require.Equal(t, http.StatusOK, joined.StatusCode)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var clients sync.WaitGroup
	var failed [4]error
	var requests [4]int
	for i := range failed {
		clients.Go(func() {
			key, writer, reader := fmt.Sprint("/kv/", i), members.client(i), members.client(i+1)
			for n := 0; ctx.Err() == nil && failed[i] == nil; n++ {
				_, err := do(writer, "PUT", key, fmt.Sprint(n))
				value, err2 := do(reader, "GET", key, "")
				if failed[i] = cmp.Or(err, err2); failed[i] == nil && value != fmt.Sprint(n) {
					failed[i] = fmt.Errorf("%s is %s after the write of %d", key, value, n)
				}
				requests[i] += 2
			}
		})
	}
	for _, p := range members {
		p.awaitReady(t)
		require.NoError(t, p.Process.Signal(syscall.SIGTERM))
		require.NoError(t, p.Wait(), "it ends in order")
		p.start(t)
	}
	members[3].awaitReady(t)
	stop()
	clients.Wait()
	for _, err := range failed {
		require.NoError(t, err)
	}
	t.Logf("requests of each client: %v", requests)
}
