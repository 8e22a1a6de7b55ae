//go:build unix

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// In the test program, SIGUSR1 makes a member change its state behind the log.
func init() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	go func() {
		<-signals
		state.Apply(raft.Entry{Index: 1, Data: []byte(`{"Key":"stray","Value":""}`)})
	}()
}

// report is the part of /raft/status that the test looks at.
type report struct {
	Role, Life   string
	Members      []struct{ ID, Role string }
	Verification struct{ Diverged []string }
}

// fleet is the running members, by id.
type fleet map[string]*process

var impatient = &http.Client{Timeout: 2 * requestTime}

func (p *process) report() (s report) {
	if r, err := impatient.Get("http://" + p.http + "/raft/status"); err == nil {
		defer r.Body.Close()
		_ = json.NewDecoder(r.Body).Decode(&s)
	}
	return s
}

// awaitOneGroup waits until the members form one group of three voters, and returns its leader.
func (f fleet) awaitOneGroup(t *testing.T) (leader string) {
	t.Helper()
	require.Eventually(t, func() bool {
		lives := map[string]bool{}
		leader = ""
		for id, p := range f {
			s, roles := p.report(), map[string]int{}
			for _, m := range s.Members {
				if f[m.ID] != nil {
					roles[m.Role]++
				}
			}
			if len(s.Members) != len(f) || roles["voter"] != 3 || roles["learner"] != len(f)-3 ||
				!p.ready() {
				return false
			}
			lives[s.Life] = true
			if s.Role == "leader" {
				leader = id
			}
		}
		return len(lives) == 1 && !lives[""] && leader != ""
	}, time.Minute, 50*time.Millisecond)
	return leader
}

// load writes new keys until finish is called, which returns those that were acknowledged.
func load(t *testing.T, b balancer) (finish func() []string) {
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var acked [2][]string
	for i := range acked {
		clients.Go(func() {
			client, pace := b.client(i), time.Tick(25*time.Millisecond)
			client.Timeout = requestTime
			for n := 0; ctx.Err() == nil; n++ {
				key := fmt.Sprintf("/kv/%d-%d", i, n)
				if _, err := do(client, "PUT", key, key); err == nil {
					acked[i] = append(acked[i], key)
				}
				<-pace
			}
		})
	}
	return func() []string {
		stop()
		clients.Wait()
		return slices.Concat(acked[:]...)
	}
}

// TestLongUnattended takes real processes under load through the life of a group. Nobody gives an
// administrative command.
func TestLongUnattended(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("runs five processes for some ten seconds: set JRAFT_LONG=1")
	}
	t.Parallel()
	addrs, members, order := freeAddrs(t, 10), fleet{}, rand.Perm(5)
	var all balancer
	t.Log("five machines start with the same seeds, in the order", order)
	for _, i := range order {
		id := fmt.Sprint("kv-", i)
		p := &process{http: addrs[5+i], args: []string{"member", "--id", id, "--addr", addrs[i],
			"--http", addrs[5+i], "--dir", t.TempDir(), "--bootstrap", "--seeds", strings.Join(addrs[:5], ","),
			"--expect=3", "--admit=kv-*", "--dead-after=3s", "--election-timeout=300ms",
			"--verify=1s", "--hold-version=0"}}
		p.start(t)
		members[id], all = p, append(all, p)
	}
	leader := members.awaitOneGroup(t)
	finish := load(t, all)
	_, err := do(all.client(0), "PUT", "/kv/word", "un")
	require.NoError(t, err)

	t.Log("the leader is killed for good, and replaced:", leader)
	require.NoError(t, members[leader].Process.Kill())
	delete(members, leader)
	members.awaitOneGroup(t)

	t.Log("a rolling upgrade brings a new command")
	var upgraded *http.Client
	for id, p := range members {
		if upgraded != nil {
			_, err := do(upgraded, "PATCH", "/kv/word", "timely")
			require.ErrorContains(t, err, "501 Not Implemented")
			require.ErrorContains(t, err, id, "the refusal names who lags")
		}
		require.NoError(t, p.Process.Signal(syscall.SIGTERM))
		require.NoError(t, p.Wait())
		p.args = p.args[:len(p.args)-1]
		p.start(t)
		members.awaitOneGroup(t)
		upgraded = balancer{p}.client(0)
	}
	require.Eventually(t, func() bool {
		_, err = do(upgraded, "PATCH", "/kv/word", "attended")
		return err == nil || !strings.Contains(err.Error(), "501 Not Implemented")
	}, time.Minute, 50*time.Millisecond)
	require.NoError(t, err)

	odd := members.awaitOneGroup(t)
	t.Log("the leader's state is changed behind the log:", odd)
	require.Empty(t, members[odd].report().Verification.Diverged)
	require.NoError(t, members[odd].Process.Signal(syscall.SIGUSR1))
	require.Eventually(t, func() bool {
		for id, p := range members {
			if s := p.report(); s.Role == "leader" && id != odd {
				leader = id
				return slices.Equal(s.Verification.Diverged, []string{odd})
			}
		}
		return false
	}, time.Minute, 50*time.Millisecond, "another member leads, and names it")

	acked, reader := finish(), balancer{members[leader]}.client(0)
	t.Log("acknowledged writes:", len(acked))
	require.NotEmpty(t, acked)
	for _, key := range acked {
		value, err := do(reader, "GET", key, "")
		require.NoError(t, err)
		require.Equal(t, key, value)
	}
	word, err := do(reader, "GET", "/kv/word", "")
	require.NoError(t, err)
	require.Equal(t, "unattended", word, "no refused command was applied")
}
