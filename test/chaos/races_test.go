//go:build unix

package chaos

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/test/launch"
)

// TestLongRacingPanics sends three processes requests that panic only because of other requests that are in flight. Eight
// workers meet one bad job, and shows are cancelled twice at once. In every other round the leader is killed meanwhile.
func TestLongRacingPanics(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("it takes 15 seconds: set JRAFT_LONG=1")
	}
	const workers, goodJobs = 8, 40
	b := startBooking(t)
	b.restarting.Store(true)
	for round := range 8 {
		var want []int
		for job := range goodJobs {
			want = append(want, round*goodJobs+job)
			b.requireOK(job, "PUT", fmt.Sprint("/jobs?number=", want[job]))
		}
		b.requireOK(round, "PUT", "/jobs")
		leader := b.leader()

		claims, over := make(chan int), make(chan struct{})
		var working, cancelling sync.WaitGroup
		for i := range workers {
			working.Go(func() { b.claimUntilPanic(i, claims) })
		}
		cancelling.Go(func() { b.cancelTwiceUntil(over) })
		go func() {
			working.Wait()
			close(claims)
		}()
		var got []int
		for job := range claims {
			got = append(got, job)
			// Each worker now has a claim in flight, and those claims reach the bad job.
			if round%2 == 1 && len(got) == goodJobs-workers/2 {
				assert.False(t, b.members[leader].Ended(), "the leader has ended by itself")
				b.members[leader].Kill()
				b.start(leader, 1)
			}
		}
		close(over)
		cancelling.Wait()

		b.requireAllRun()
		require.ElementsMatch(t, want, got, "each good job is claimed once")
		b.requireOK(round, "DELETE", "/jobs")
		b.awaitReady()
	}
	b.requireAgreement()
	b.requireAllRun()
}

// TestLongBadTimer schedules one bad timer among many that are due at once, so that the alarm's command follows it while
// it is in flight. The next leader meets the same timer.
func TestLongBadTimer(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("it starts three processes: set JRAFT_LONG=1")
	}
	b := startBooking(t)
	b.restarting.Store(true)
	var clients sync.WaitGroup
	for client := range 8 {
		clients.Go(func() {
			for i := range 40 {
				path := "/timers?number=1"
				if client == 0 && i == 20 {
					path = "/timers"
				}
				status, body := b.send(client, "PUT", path)
				assert.Equal(t, http.StatusOK, status, body)
			}
		})
	}
	clients.Wait()
	awaitRefusal := func() {
		launch.Await(t, "the leader refuses the alarm", func() error {
			if m := b.members[b.leader()]; !strings.Contains(m.Log(), "has panicked on trial") {
				return fmt.Errorf("%s has logged no panic", m.id)
			}
			return nil
		})
		b.requireAllRun()
	}
	awaitRefusal()

	leader := b.leader()
	b.members[leader].Kill()
	b.start(leader, 1)

	awaitRefusal()
	b.requireOK(leader, "PUT", "/jobs?number=1")
	b.requireAgreement()
}

// claimUntilPanic claims jobs until it meets the bad one.
func (b *booking) claimUntilPanic(member int, claims chan<- int) {
	for {
		status, body := b.send(member, "POST", "/jobs")
		job, err := strconv.Atoi(strings.TrimSpace(body))
		if status != http.StatusOK || err != nil {
			assert.Equal(b.t, http.StatusInternalServerError, status, body)
			assert.Contains(b.t, body, "panic")
			return
		}
		claims <- job
	}
}

// cancelTwiceUntil keeps announcing a show, and cancelling it twice at once, through one member or two.
func (b *booking) cancelTwiceUntil(over <-chan struct{}) {
	for i := 0; ; i++ {
		status, body := b.send(i, "PUT", "/shows/gala")
		assert.Equal(b.t, http.StatusOK, status, body)
		statuses := make([]int, 2)
		var clicks sync.WaitGroup
		for click := range statuses {
			clicks.Go(func() { statuses[click], _ = b.send(i+click*(i%2), "DELETE", "/shows/gala") })
		}
		clicks.Wait()
		assert.ElementsMatch(b.t, []int{http.StatusOK, http.StatusInternalServerError}, statuses)
		select {
		case <-over:
			return
		default:
		}
	}
}

func (b *booking) requireOK(member int, method, path string) {
	status, body := b.send(member, method, path)
	require.Equal(b.t, http.StatusOK, status, body)
}

// leader returns the position of the member that leads.
func (b *booking) leader() (at int) {
	launch.Await(b.t, "a leader", func() error {
		var s adminjson.Status
		err := b.members[0].call("GET", "/raft/status", &s)
		at = slices.IndexFunc(b.members[:], func(m *site) bool { return m.id == string(s.Leader) })
		if err == nil && at < 0 {
			return fmt.Errorf("the leader is %q", s.Leader)
		}
		return err
	})
	return at
}
