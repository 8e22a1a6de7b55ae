//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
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

// drain is how long a member goes on serving after it has begun to tell clients to leave.
const drain = 500 * time.Millisecond

// steady is a client that sends one request after the other, so that it learns of a drain in time.
type steady struct {
	*http.Client
	previous time.Time // when the previous request began
}

// do repeats a request only if its connection has failed after a pause that was longer than a drain. A busy machine
// causes such pauses, and the member then had no chance to tell the client to leave.
func (s *steady) do(method, path, body string) (string, error) {
	for {
		begun := time.Now()
		text, err := do(s.Client, method, path, body)
		pause := time.Since(s.previous)
		s.previous = begun
		if _, broken := errors.AsType[*url.Error](err); !broken || pause < drain {
			return text, err
		}
	}
}

// freeAddrs returns addresses that stay free while their member is down. Their ports are below those that the system
// hands out by itself. Each port is even, and the odd port above it is held as a lock against other tests.
func freeAddrs(t *testing.T, n int) (addrs []string) {
	for tries := 0; len(addrs) < n; tries++ {
		require.Less(t, tries, 1000, "there are no free ports")
		port := 10_000 + 2*rand.N(10_000)
		addr := fmt.Sprint("127.0.0.1:", port)
		lock, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port+1))
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = lock.Close() })
		if l, err := net.Listen("tcp", addr); err == nil {
			require.NoError(t, l.Close())
			addrs = append(addrs, addr)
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
			"--addr", addrs[i], "--http", addrs[4+i], "--dir", t.TempDir(), "--drain", drain.String()}}
		p.start(t)
		members = append(members, p)
	}
	members[0].awaitReady(t)
	add := "http://:secret@" + members[0].http + "/raft/members?add=d=" + addrs[3]
	require.EventuallyWithT(t, func(t *assert.CollectT) { // an election may interrupt the change
		joined, err := http.Post(add, "", nil)
		require.NoError(t, err)
		require.NoError(t, joined.Body.Close())
		require.Equal(t, http.StatusOK, joined.StatusCode)
	}, time.Minute, 10*time.Millisecond)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var clients sync.WaitGroup
	var failed [4]error
	var requests [4]int
	for i := range failed {
		clients.Go(func() {
			key := fmt.Sprint("/kv/", i)
			writer, reader := &steady{members.client(i), time.Now()}, &steady{members.client(i + 1), time.Now()}
			for n := 0; ctx.Err() == nil && failed[i] == nil; n++ {
				_, err := writer.do("PUT", key, fmt.Sprint(n))
				value, err2 := reader.do("GET", key, "")
				failed[i] = cmp.Or(err, err2)
				if failed[i] == nil && value != fmt.Sprint(n) {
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
