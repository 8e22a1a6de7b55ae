//go:build unix

package chaos

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	jclient "github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/test/launch"
)

var slowCommandsFlag = flag.Bool("slow-commands", false, "run TestSlowCommands")

// TestSlowCommands sends slow commands to real processes, through package client. The commands sleep, so the test needs
// little CPU time. The histories check the same with tighter bounds, in virtual time.
func TestSlowCommands(t *testing.T) {
	if !*slowCommandsFlag {
		t.Skip("it takes three minutes: pass -slow-commands")
	}
	for _, kind := range []string{"atomic", "plain", "witness", "cluster"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := startSleepers(t, kind)
			if kind != "plain" {
				// This comes first, because a restarted member replays its log.
				s.hang()
			}
			s.burst()
			s.nineASecond()
			s.long(4*time.Second, 0)
			s.long(12*time.Second, 1)
		})
	}
}

// sleepers is a service of three processes that run [serveSleeper].
type sleepers struct {
	t       *testing.T
	kind    string
	members []*site
	client  *http.Client
}

func startSleepers(t *testing.T, kind string) *sleepers {
	s, all := &sleepers{t: t, kind: kind}, &sites{t: t}
	s.members = []*site{all.newSite("a"), all.newSite("b"), all.newSite("c", fmt.Sprint("--witness=", kind == "witness"))}
	all.flags = []string{"--seeds", s.members[0].addr + "," + s.members[1].addr + "," + s.members[2].addr, "--typed-hang-timeout=20s"}
	for _, m := range s.members {
		s.start(m)
	}
	s.client = &http.Client{Transport: jclient.New(s.members[0].url, s.members[1].url, s.members[2].url)}
	t.Cleanup(s.client.CloseIdleConnections)
	bootstrap := "/raft/bootstrap"
	if kind == "cluster" {
		bootstrap = "/raft/directory/bootstrap"
	}
	launch.Await(t, "the bootstrap", func() error { return s.members[0].call("POST", bootstrap, new(json.RawMessage)) })
	s.awaitReady()
	if kind == "cluster" {
		all.await(s.members[0], "POST", "/create")
	}
	require.NoError(t, s.do("put", 0, time.Minute))
	return s
}

func (s *sleepers) start(m *site) {
	m.Process = launch.Start(s.t, m.id, launch.Self(nil, slices.Concat([]string{"-sleeper", s.kind, "--"}, m.flags, m.all.flags)...))
}

func (s *sleepers) awaitReady() {
	for _, m := range s.members {
		launch.Await(s.t, m.id+" is ready", func() error { return m.call("GET", "/raft/readyz?witness=true", new(adminjson.Probe)) })
	}
}

// do calls a command, and leaves when its patience ends.
func (s *sleepers) do(command string, takes, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, "POST", fmt.Sprint("/do/", command, "/", takes), nil)
	if err != nil {
		return err
	}
	response, err := s.client.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	return err
}

// status returns the group's newest term, and the warnings of all members.
func (s *sleepers) status() (term uint64, warnings string) {
	path := "/raft/status"
	if s.kind == "cluster" {
		var list adminjson.GroupList
		require.NoError(s.t, s.members[0].call("GET", "/raft/groups?prefix=g.", &list))
		path += "?group=" + string(list.Groups[0].Group)
	}
	for _, m := range s.members {
		var status adminjson.Status
		require.NoError(s.t, m.call("GET", path, &status))
		term, warnings = max(term, uint64(status.Term)), warnings+fmt.Sprint(status.Health.Warnings)
	}
	return term, warnings
}

// amidWrites runs f beside quick writes, which must all succeed. It returns the duration of the slowest one.
func (s *sleepers) amidWrites(f func()) (slowest time.Duration) {
	var done atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for ; !done.Load(); time.Sleep(100 * time.Millisecond) {
			begun := time.Now()
			assert.NoError(s.t, s.do("put", 0, time.Minute))
			slowest = max(slowest, time.Since(begun).Round(100*time.Millisecond))
		}
	})
	defer writer.Wait()
	defer done.Store(true)
	f()
	return
}

// offer sends commands of 50 ms at a rate, and returns how many were answered within ten seconds.
func (s *sleepers) offer(perSecond, seconds int) int {
	var answered atomic.Int64
	var callers sync.WaitGroup
	for i := range perSecond * seconds {
		callers.Go(func() {
			time.Sleep(time.Duration(i) * time.Second / time.Duration(perSecond))
			if s.do("scan", 50*time.Millisecond, 10*time.Second) == nil {
				answered.Add(1)
			}
		})
	}
	callers.Wait()
	return int(answered.Load())
}

func (s *sleepers) burst() {
	var answered int
	slowest := s.amidWrites(func() { answered = s.offer(40, 15) })
	left := time.Now()
	assert.NoError(s.t, s.do("scan", 0, 10*time.Second))
	_, warnings := s.status()
	s.t.Logf("40 a second: %d of 600 were answered, and the slowest other write took %v; the next scan took %v; %s",
		answered, slowest, time.Since(left).Round(time.Millisecond), warnings)
	assert.Less(s.t, slowest, 10*time.Second)
	assert.Contains(s.t, warnings, `the command "scan" takes`)
}

func (s *sleepers) nineASecond() {
	answered := s.offer(9, 60)
	s.t.Logf("9 a second: %d of 540 were answered", answered)
	assert.Equal(s.t, 540, answered)
}

func (s *sleepers) long(takes time.Duration, maxElections uint64) {
	before, _ := s.status()
	slowest := s.amidWrites(func() { assert.NoError(s.t, s.do("scan", takes, time.Minute)) })
	after, _ := s.status()
	s.t.Logf("a command of %v: %d elections, and the slowest other write took %v", takes, after-before, slowest)
	assert.LessOrEqual(s.t, after-before, maxElections)
}

// hang sends a command that never returns, and restarts the process whose liveness probe fails.
func (s *sleepers) hang() {
	slowest := s.amidWrites(func() {
		require.Error(s.t, s.do("scan", time.Hour, 15*time.Second))
		launch.Await(s.t, "a liveness probe fails", func() error {
			for _, m := range s.members {
				if err := m.call("GET", "/raft/healthz", new(adminjson.Probe)); err != nil {
					assert.ErrorContains(s.t, err, "from its trial")
					m.Kill()
					s.start(m)
					return nil
				}
			}
			return fmt.Errorf("all %d pass", len(s.members))
		})
		s.awaitReady()
	})
	s.t.Logf("a command that never returns: the slowest other write took %v", slowest)
}
