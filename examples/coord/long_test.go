package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/internal/netproxy"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/typed"
)

// TestLongCoord kills, cuts off and upgrades real processes, while clients write, take locks and
// watch.
func TestLongCoord(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("runs six processes: set JRAFT_LONG=1")
	}
	launch.NeedSignals(t)
	t.Run("one group", func(t *testing.T) { t.Parallel(); runThroughFaults(t, "") })
	t.Run("tenants", func(t *testing.T) { t.Parallel(); runThroughFaults(t, "/tenants/acme") })
}

// trial is one run, and what its clients have seen.
type trial struct {
	t        *testing.T
	machines []*machine
	base     string
	user     *user
	hook     hook
	began    time.Time
	stopping atomic.Bool

	mu      sync.Mutex
	history []porcupine.Operation
	written map[uint64]Write     // by the revision that it was answered with
	ends    map[uint64]time.Time // of each lease, as last promised
}

func runThroughFaults(t *testing.T, base string) {
	r := &trial{t: t, base: base, began: time.Now(), written: map[uint64]Write{},
		ends: map[uint64]time.Time{}, hook: hook{seen: map[typed.Cursor]time.Time{}}}
	receiver, network := httptest.NewServer(&r.hook), netproxy.New()
	t.Cleanup(receiver.Close)
	t.Cleanup(network.Close)
	r.machines = startMachines(t, network, receiver.URL, base != "")
	r.bootstrap()
	transport := client.New(r.machines[0].url, r.machines[1].url, r.machines[2].url)
	transport.RetryFor = launch.Patience
	r.user = &user{t, &http.Client{Transport: transport}, base}

	var clients, watchers sync.WaitGroup
	t.Cleanup(func() { r.stopping.Store(true); clients.Wait(); watchers.Wait() })
	var listing Listing
	require.True(t, succeeds(r.user, "GET", "/keys", "", &listing))
	prefixes, watched := []string{"", "", "", "locks/"}, make([]record, 4)
	for i, prefix := range prefixes {
		watchers.Go(func() { r.user.watch(prefix, listing.Cursor, &watched[i]) })
	}
	for i := range 3 {
		clients.Go(func() { r.useKeys(i) })
		clients.Go(r.useLocks)
	}

	r.awaitProgress("at the start")
	leader := r.leader()
	leader.Kill()
	r.awaitProgress("after a kill")
	leader.start(1)
	r.awaitSpare()

	leader = r.leader()
	network.Hold(leader.id, netproxy.Any)
	network.Hold(netproxy.Any, leader.id)
	rev := r.awaitProgress("in a partition")
	for i := range 3 { // those on the former leader have to leave it
		launch.Await(t, "a watcher in a partition", func() error { return watched[i].reached(rev) })
	}
	network.Heal()
	r.awaitSpare()

	for _, m := range r.machines {
		m.Kill()
	}
	for _, m := range r.machines {
		m.start(1)
	}
	r.awaitProgress("after all were killed")

	for _, m := range r.machines {
		r.awaitSpare()
		require.False(t, succeeds(r.user, "GET", "/keys/upgraded", "", new(Item)))
		m.Stop()
		m.start(2)
	}
	r.awaitProgress("after the upgrade")
	r.stopping.Store(true)
	clients.Wait()

	launch.Await(t, "the new alarm, and the end of all locks", func() error {
		var all Listing
		succeeds(r.user, "GET", "/keys", "", &all)
		if !slices.Equal(slices.Sorted(maps.Keys(all.Items)), []string{"shared", "upgraded"}) {
			return fmt.Errorf("the keys are %v", all.Items)
		}
		return nil
	})
	last, _ := r.write(Write{Key: "locks/last"})
	launch.Await(t, "the webhook", func() error { return r.hook.reached(last.Rev) })
	events := r.hook.all()
	for i, prefix := range prefixes {
		launch.Await(t, "a watcher", func() error { return watched[i].reached(last.Rev) })
		want := slices.DeleteFunc(slices.Clone(events), func(e typed.Event[Item]) bool {
			return !strings.HasPrefix(e.Key, prefix)
		})
		require.Equal(t, want, watched[i].all(), "watcher %d", i)
	}
	r.check(events)
}

// ask sends one request to a machine, and returns an error unless that succeeds.
func (r *trial) ask(m *machine, method, path string) error {
	request, err := http.NewRequestWithContext(r.t.Context(), method, m.url+path, nil)
	require.NoError(r.t, err)
	request.SetBasicAuth("", "secret")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s with %d", m.id, path, response.StatusCode)
	}
	return nil
}

func (r *trial) bootstrap() {
	first := r.machines[0]
	launch.Await(r.t, "the bootstrap", func() error {
		if r.base == "" {
			return r.ask(first, "POST", "/raft/bootstrap")
		}
		return r.ask(first, "POST", "/raft/directory/bootstrap")
	})
	if r.base != "" {
		launch.Await(r.t, "the tenant", func() error { return r.ask(first, "PUT", r.base) })
	}
	r.awaitSpare()
}

// awaitSpare waits until all machines are ready, so that one may fail.
func (r *trial) awaitSpare() {
	for _, m := range r.machines {
		launch.Await(r.t, "readiness", func() error { return r.ask(m, "GET", "/raft/readyz") })
	}
}

func (r *trial) leader() *machine {
	id := r.hook.leader()
	return r.machines[slices.IndexFunc(r.machines, func(m *machine) bool { return m.id == id })]
}

// awaitProgress waits until the webhook has heard of a lock that was taken from now on, and of its
// expiry. It returns the revision of that.
func (r *trial) awaitProgress(when string) (rev uint64) {
	now := time.Now()
	launch.Await(r.t, "a lock that expires "+when, func() error {
		taken := map[string]bool{}
		for _, e := range r.hook.all() {
			rev = e.Value.Rev
			if e.Value.Deleted && taken[e.Key] {
				return nil
			}
			taken[e.Key] = e.Time.After(now)
		}
		return fmt.Errorf("the webhook has got revision %d", rev)
	})
	r.t.Logf("%v: revision %d %s", time.Since(r.began).Round(time.Millisecond), rev, when)
	return rev
}

func (r *trial) write(w Write) (item Item, ok bool) {
	body := fmt.Sprintf(`{"value":%q,"lease":%d}`, w.Value, w.Lease)
	if w.If != nil {
		body = fmt.Sprintf(`{"value":%q,"lease":%d,"if":%d}`, w.Value, w.Lease, *w.If)
	}
	if ok = succeeds(r.user, "POST", "/keys/"+w.Key, body, &item); ok {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.written[item.Rev] = w
	}
	return item, ok
}

// useKeys reads, sets and swaps one key. A read has no input, and a refusal has an empty output.
func (r *trial) useKeys(id int) {
	known := uint64(0)
	for i := 0; !r.stopping.Load(); i++ {
		op := porcupine.Operation{ClientId: id, Call: int64(time.Since(r.began))}
		var item Item
		if kind := rand.IntN(3); kind == 0 {
			succeeds(r.user, "GET", "/keys/shared", "", &item)
		} else {
			w := Write{Key: "shared", Value: fmt.Sprint(id, "-", i)}
			if kind == 1 {
				w.If = new(known)
			}
			op.Input = w
			item, _ = r.write(w)
		}
		op.Output, op.Return, known = item, int64(time.Since(r.began)), max(known, item.Rev)
		r.mu.Lock()
		r.history = append(r.history, op)
		r.mu.Unlock()
		time.Sleep(20 * time.Millisecond)
	}
}

var register = porcupine.Model{
	Init: func() any { return Item{} },
	Step: func(state, input, output any) (bool, any) {
		old, got := state.(Item), output.(Item)
		switch w, writes := input.(Write); {
		case !writes:
			return got == old, old
		case w.If != nil && *w.If != old.Rev:
			return got == Item{}, old
		default:
			return got.Rev > old.Rev && got.Value == w.Value, got
		}
	},
}

// useLocks takes a lock, renews its lease a few times, and then lets that expire.
func (r *trial) useLocks() {
	for !r.stopping.Load() {
		var lease Lease
		succeeds(r.user, "POST", fmt.Sprintf("/leases?ttl=%dms", 300+rand.IntN(1200)), "", &lease)
		_, held := r.write(Write{Key: fmt.Sprint("locks/", rand.IntN(3)), Lease: lease.ID,
			If: new(uint64)})
		for renewals := rand.IntN(3); held && renewals > 0; renewals-- {
			time.Sleep(200 * time.Millisecond)
			held = succeeds(r.user, "POST", fmt.Sprint("/leases/", lease.ID), "", &lease)
		}
		r.mu.Lock()
		r.ends[lease.ID] = lease.Ends
		r.mu.Unlock()
		time.Sleep(100 * time.Millisecond)
	}
}

// check compares all events with what the clients were told.
func (r *trial) check(events []typed.Event[Item]) {
	t, holders, expired := r.t, map[string]uint64{}, 0
	for i, e := range events {
		require.Regexp(t, fmt.Sprint("^", i+1, "-"), e.Cursor, "the webhook gets each change, in order")
		if i > 0 {
			require.Greater(t, e.Value.Rev, events[i-1].Value.Rev)
		}
		switch w, holder := r.written[e.Value.Rev], holders[e.Key]; {
		case e.Value.Deleted:
			expired++
			require.NotZero(t, r.ends[holder], "%v has had no lease", e)
			require.False(t, e.Time.Before(r.ends[holder]), "%v is before %v", e, r.ends[holder])
			require.False(t, r.hook.arrival(e.Cursor).Before(r.ends[holder]), "%v has come early", e)
		case e.Key != "upgraded":
			require.Zero(t, holder, "%v takes a lock that is held", e)
			require.Equal(t, Write{Key: e.Key, Value: e.Value.Value, Lease: e.Value.Lease, If: w.If}, w)
		}
		holders[e.Key] = e.Value.Lease
	}
	require.Len(t, r.written, len(events)-expired-1, "each write is one event")
	verdict := porcupine.CheckOperationsTimeout(register, r.history, launch.Patience)
	require.Equal(t, porcupine.Ok, verdict)
	t.Logf("%d events, %d of them expiries; %d operations are linearizable", len(events), expired,
		len(r.history))
}
