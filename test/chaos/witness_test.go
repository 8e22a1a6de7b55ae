//go:build unix

package chaos

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
)

var witnessState = flag.Int("witness-state", 0, "MiB of state with which TestWitnessCosts measures")

// TestLongWitness runs two machines and a witness under load. It kills each of the three, then the
// leader while only the witness has what that has acknowledged, and replaces the witness.
func TestLongWitness(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("it takes half a minute: set JRAFT_LONG=1")
	}
	s := startSites(t, "--election-timeout=500ms")
	blobs := s.fill(s.full[0], 96)
	endLoad := s.startLoad()

	for _, m := range []*site{s.full[0], s.full[1], s.witness} {
		t.Log("kill", m.id)
		m.Kill()
		s.awaitWrites()
		m.start()
		s.awaitReady()
	}

	t.Log("kill the leader while the witness is ahead")
	leader, other := s.roles()
	other.Kill()
	blobs = s.fill(leader, blobs*blobBytes>>20+16)
	s.awaitWrites()
	leader.Kill()
	other.start()
	s.awaitWrites()
	require.Contains(t, other.Log(), "leader="+s.witness.id, "the witness has stood in")
	require.Equal(t, blobs, s.await(other, "GET", "/blobs"))
	leader.start()
	s.awaitReady()

	t.Log("replace the witness")
	s.witness.Kill()
	s.witness = s.newSite("tie2", "--witness")
	s.witness.start()
	launch.Await(t, "the new witness has the vote of the old one", func() error {
		return s.hasVoters("a", "b", "tie2")
	})
	s.awaitReady()
	leader, other = s.roles()
	leader.Kill()
	s.awaitWrites()
	require.Equal(t, blobs, s.await(other, "GET", "/blobs"))
	leader.start()
	s.awaitReady()

	endLoad()
	t.Log(s.writes.Load(), "writes")
	require.NoError(t, s.history.check(t.TempDir()))
	require.Zero(t, s.witness.status().Snapshot.Bytes>>10, "the witness has no state")
	var verdict adminjson.Verification
	require.NoError(t, s.full[0].call("POST", "/raft/verify", &verdict))
	require.ElementsMatch(t, []raft.PeerID{"a", "b"}, verdict.Agreed)
}

// TestWitnessCosts measures the failover through a witness, and the witness's memory.
func TestWitnessCosts(t *testing.T) {
	if *witnessState == 0 {
		t.Skip("a measurement that takes minutes, on Linux: set -witness-state")
	}
	s := startSites(t, "--request-timeout=1m")
	endLoad, pauses := s.startLoad(), map[bool][]time.Duration{}
	for range 20 {
		s.awaitWrites()
		leader, other := s.roles()
		logged := len(other.Log())
		killed := time.Now()
		leader.Kill()
		for other.call("POST", "/registers/-1/1", new(int64)) != nil {
			require.Less(t, time.Since(killed), launch.Patience)
		}
		pause := time.Since(killed).Round(time.Millisecond)
		stoodIn := strings.Contains(other.Log()[logged:], "leader="+s.witness.id)
		pauses[stoodIn] = append(pauses[stoodIn], pause)
		leader.start()
		s.awaitReady()
	}
	endLoad()
	t.Log("kill to next write, witness ahead:", slices.Sorted(slices.Values(pauses[true])))
	t.Log("kill to next write, otherwise:", slices.Sorted(slices.Values(pauses[false])))

	peak := func(when string) {
		log := s.witness.status().Log
		t.Logf("%s: the witness has %d entries, and a peak RSS of %d MiB", when, log.Last+1-log.First,
			s.witness.peakMiB())
	}
	peak("without a state")
	leader, _ := s.roles()
	s.fill(leader, *witnessState)
	s.awaitReady()
	peak(fmt.Sprint("with a state of ", *witnessState, " MiB"))

	leader, other := s.roles()
	t.Logf("the leader's peak RSS is %d MiB", leader.peakMiB())
	other.Kill()
	for range 3 {
		for range 40 {
			s.await(leader, "POST", "/burst")
		}
		peak("while a voter is down")
	}
	leader.Kill()
	other.start()
	s.await(other, "POST", "/registers/-1/1")
	peak("after it has brought that voter up to date")
}

// sites are two full members and a witness, and their clients.
type sites struct {
	t       *testing.T
	flags   []string
	full    [2]*site
	witness *site

	history history
	writes  atomic.Int64 // that were acknowledged
}

// site is one machine of a service.
type site struct {
	*launch.Process
	all           *sites
	id, addr, url string
	flags         []string
}

func startSites(t *testing.T, flags ...string) *sites {
	s := &sites{t: t}
	s.full = [2]*site{s.newSite("a"), s.newSite("b")}
	s.witness = s.newSite("tie", "--witness")
	s.flags = append([]string{"--seeds", s.full[0].addr + "," + s.full[1].addr,
		"--dead-after=10s"}, flags...)
	if *witnessState != 0 {
		s.flags = append(s.flags, "--dead-after=0")
	}
	for _, m := range s.members() {
		m.start()
	}
	launch.Await(t, "the bootstrap", func() error {
		return s.full[0].call("POST", "/raft/bootstrap", new(adminjson.Status))
	})
	s.awaitReady()
	require.NoError(t, s.hasVoters("a", "b", "tie"))
	return s
}

func (s *sites) newSite(id string, flags ...string) *site {
	addr, httpAddr := launch.Addr(s.t), launch.Addr(s.t)
	return &site{all: s, id: id, addr: addr, url: "http://" + httpAddr,
		flags: append(flags, "--id", id, "--addr", addr, "--http", httpAddr, "--dir", s.t.TempDir())}
}

func (s *sites) members() []*site { return []*site{s.witness, s.full[0], s.full[1]} }

func (m *site) start() {
	args := slices.Concat([]string{"-service", "--"}, m.flags, m.all.flags)
	m.Process = launch.Start(m.all.t, m.id, launch.Self([]string{"GOGC=100"}, args...))
}

var (
	siteClient   = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}
	errUnchanged = errors.New("nothing was changed")
)

// call sends a request, and decodes the result. An error wraps errUnchanged if that is certain.
func (m *site) call(method, path string, result any) error {
	r, err := http.NewRequest(method, m.url+path, nil)
	if err != nil {
		return err
	}
	response, err := siteClient.Do(r)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("%w: %w", errUnchanged, err)
	} else if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode == http.StatusOK:
		return json.Unmarshal(body, result)
	case strings.Contains(string(body), `"changed":"no"`):
		return fmt.Errorf("%w: %s", errUnchanged, body)
	}
	return fmt.Errorf("%s: %s", m.id, body)
}

// await repeats a request until it succeeds.
func (s *sites) await(m *site, method, path string) (result int) {
	s.t.Helper()
	launch.Await(s.t, method+" "+path, func() error { return m.call(method, path, &result) })
	return result
}

func (m *site) status() (s adminjson.Status) {
	require.NoError(m.all.t, m.call("GET", "/raft/status", &s))
	return s
}

func (m *site) peakMiB() int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.Pid()))
	require.NoError(m.all.t, err)
	kib, _ := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(text)[1]))
	return kib >> 10
}

// roles returns the full member that leads, and the other one.
func (s *sites) roles() (leader, other *site) {
	launch.Await(s.t, "a full member leads", func() error {
		for i, m := range s.full {
			if m.status().Role == "leader" {
				leader, other = m, s.full[1-i]
				return nil
			}
		}
		return errors.New("none does")
	})
	return leader, other
}

func (s *sites) hasVoters(ids ...string) error {
	var members []string
	for _, m := range s.full[0].status().Membership.Members {
		members = append(members, strings.TrimSuffix(string(m.ID)+" "+m.Role, " voter"))
	}
	slices.Sort(members)
	if !slices.Equal(members, ids) {
		return fmt.Errorf("the members are %q", members)
	}
	return nil
}

// awaitReady goes by the probes alone, as a rolling restart does.
func (s *sites) awaitReady() {
	s.t.Helper()
	for _, m := range s.members() {
		launch.Await(s.t, m.id+" is ready", func() error {
			return m.call("GET", "/raft/readyz?witness=true", new(adminjson.Probe))
		})
	}
}

// fill grows the state to a size, and returns the number of its blobs.
func (s *sites) fill(m *site, mib int) (blobs int) {
	for blobs*blobBytes < mib<<20 {
		blobs = s.await(m, "POST", "/blobs")
	}
	return blobs
}

func (s *sites) awaitWrites() {
	s.t.Helper()
	want := s.writes.Load() + 100
	launch.Await(s.t, "writes succeed", func() error {
		if missing := want - s.writes.Load(); missing > 0 {
			return fmt.Errorf("%d are missing", missing)
		}
		return nil
	})
}

// startLoad has clients call all three machines, like a load balancer that ignores the probes.
func (s *sites) startLoad() (end func()) {
	var clients sync.WaitGroup
	var ending atomic.Bool
	var values atomic.Int64
	began, witness, targets := time.Now(), s.witness, s.members()
	for client := range 6 {
		clients.Go(func() {
			for !ending.Load() {
				m, key := targets[rand.IntN(len(targets))], rand.IntN(32)
				op := operation{client: client, begin: time.Since(began)}
				method, path := "GET", fmt.Sprint("/registers/", key)
				if rand.IntN(3) > 0 {
					op.write = values.Add(1)
					method, path = "POST", fmt.Sprint(path, "/", op.write)
				}
				err := m.call(method, path, &op.answer.Value)
				op.end, op.answer.Failed, op.answer.Outcome = time.Since(began), err != nil, raft.Unknown
				switch {
				case errors.Is(err, errUnchanged):
					op.answer.Outcome = raft.NotAppended
					time.Sleep(5 * time.Millisecond)
				case err == nil && m == witness:
					s.t.Errorf("the witness has served %s %s", method, path)
				case err == nil && op.write != 0:
					s.writes.Add(1)
				}
				s.history.add(key, op)
			}
		})
	}
	end = func() { ending.Store(true); clients.Wait() }
	s.t.Cleanup(end)
	return end
}
