//go:build unix

package chaos

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
)

// TestLongPanickingRequests sends three processes a thousand requests that panic, among valid ones. Each panics because
// of a write that another member has just acknowledged. The requests go on while the corrected release is rolled out.
func TestLongPanickingRequests(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("it takes 15 seconds: set JRAFT_LONG=1")
	}
	b := startBooking(t)
	var stop atomic.Bool
	var clients sync.WaitGroup
	endLoad := func() {
		stop.Store(true)
		clients.Wait()
	}
	t.Cleanup(endLoad)
	for i := range 12 {
		clients.Go(func() {
			for round := i; !stop.Load() && !t.Failed(); round++ {
				b.sellAndPanic(fmt.Sprint("show", i), round)
			}
		})
	}
	awaitMore := func(what string, count *atomic.Int64, more int64) {
		want := count.Load() + more
		launch.Await(t, what, func() error {
			if got := count.Load(); got < want {
				return fmt.Errorf("%d of %d", got, want)
			}
			return nil
		})
	}

	for range 10 {
		awaitMore("requests that panic", &b.panicked, 100)
	}
	b.requireAllRun()
	stacks := 0
	for _, m := range b.members {
		stacks += strings.Count(m.Log(), "has panicked on trial")
	}
	require.NotZero(t, stacks)
	require.LessOrEqual(t, stacks, 3*(1+int(time.Since(b.began)/(10*time.Second))))

	b.restarting.Store(true)
	for i, m := range b.members {
		m.Stop()
		b.start(i, 2)
		b.awaitReady()
		awaitMore("requests that the corrected release refuses", &b.refused, 20)
		b.requireAllRun()
	}
	endLoad()

	t.Logf("%d requests have panicked, %d were refused, and %d tickets were sold", b.panicked.Load(), b.refused.Load(), b.sold.Load())
	for _, m := range b.members {
		var tickets int64
		launch.Await(t, "the count", func() error { return m.call("GET", "/tickets", &tickets) })
		require.Equal(t, b.sold.Load(), tickets)
	}
	b.requireAgreement()
}

// requireAgreement has the members compare their states.
func (b *booking) requireAgreement() {
	launch.Await(b.t, "all members agree", func() error {
		var verdict adminjson.Verification
		if err := b.members[0].call("POST", "/raft/verify", &verdict); err != nil {
			return err
		}
		require.Empty(b.t, verdict.Diverged)
		if !assert.ObjectsAreEqual([]raft.PeerID{"n1", "n2", "n3"}, verdict.Agreed) {
			return fmt.Errorf("the verdict is %+v", verdict)
		}
		return nil
	})
}

// booking is three processes of the booking service, and what its clients have seen.
type booking struct {
	t       *testing.T
	members [3]*site
	seeds   []string
	began   time.Time

	// restarting allows clients to repeat a request. Until it is set, each request must succeed at its first attempt.
	restarting              atomic.Bool
	sold, panicked, refused atomic.Int64
}

func startBooking(t *testing.T) *booking {
	b, all := &booking{t: t, began: time.Now()}, &sites{t: t}
	for i := range b.members {
		b.members[i] = all.newSite(fmt.Sprint("n", i+1), "--request-timeout=1m")
		b.seeds = append(b.seeds, b.members[i].addr)
	}
	for i := range b.members {
		b.start(i, 1)
	}
	launch.Await(t, "the bootstrap", func() error { return b.members[0].call("POST", "/raft/bootstrap", new(adminjson.Status)) })
	b.awaitReady()
	return b
}

func (b *booking) start(i, release int) {
	m := b.members[i]
	args := append([]string{fmt.Sprint("-booking=", release), "--", "--seeds", strings.Join(b.seeds, ",")}, m.flags...)
	m.Process = launch.Start(b.t, m.id, launch.Self(nil, args...))
}

func (b *booking) awaitReady() {
	for _, m := range b.members {
		launch.Await(b.t, m.id+" is ready", func() error { return m.call("GET", "/raft/readyz", new(adminjson.Probe)) })
	}
}

func (b *booking) requireAllRun() {
	for _, m := range b.members {
		require.False(b.t, m.Ended(), "%s has ended", m.id)
		require.NotContains(b.t, m.Log(), "member has failed")
	}
}

// sellAndPanic sends each of its four requests to another member than the request before.
func (b *booking) sellAndPanic(name string, first int) {
	path := "/shows/" + name
	status, body := b.send(first, "PUT", path)
	assert.Equal(b.t, http.StatusOK, status, body)
	status, body = b.send(first+1, "POST", path)
	if assert.Equal(b.t, http.StatusOK, status, body) {
		b.sold.Add(1)
	}
	status, body = b.send(first+2, "PUT", path+"?null=true")
	assert.Equal(b.t, http.StatusOK, status, body)
	status, body = b.send(first+3, "POST", path)
	if status == http.StatusNotFound && b.restarting.Load() {
		b.refused.Add(1)
	} else if assert.Equal(b.t, http.StatusInternalServerError, status, body) {
		assert.Contains(b.t, body, `"changed":"no"`)
		b.panicked.Add(1)
	}
}

func (b *booking) send(member int, method, path string) (status int, body string) {
	key, deadline := rand.Text(), time.Now().Add(launch.Patience)
	for ; ; member++ {
		status, body = sendWithKey(method, b.members[member%3].url+path, key)
		if (status != 0 && status < http.StatusBadGateway) || !b.restarting.Load() || b.t.Failed() || time.Now().After(deadline) {
			return status, body
		}
	}
}

// sendWithKey returns the status 0 and the error's text if the request gets no response.
func sendWithKey(method, url, key string) (status int, body string) {
	r, err := http.NewRequest(method, url, nil)
	if err != nil {
		return 0, err.Error()
	}
	r.Header.Set("Idempotency-Key", key)
	response, err := siteClient.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}
