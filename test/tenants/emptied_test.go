package tenants

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
)

var tenantCount = flag.Int("tenants", 1000, "how many TestLongEveryProcessIsEmptiedInTurn has")

// TestLongEveryProcessIsEmptiedInTurn does what a platform does to a pool of machines with local
// disks: it replaces the next one as soon as all readiness probes pass.
func TestLongEveryProcessIsEmptiedInTurn(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("runs three processes: set JRAFT_LONG=1")
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("replay: JRAFT_LONG=1 go -C test test ./tenants -v -run %s -tenants %d", t.Name(),
				*tenantCount)
		}
	})
	s := newSite(t)
	for _, zone := range []string{"east", "north", "west"} {
		s.start(zone)
	}
	s.await("the cluster is bootstrapped", func() error {
		_, err := ask[struct{}](s, s.running()[0], "POST", "/raft/directory/bootstrap")
		return err
	})
	s.await("all processes are ready", s.checkReady)
	l := &ledger{site: s, jobs: make([][]string, *tenantCount)}
	l.forEachTenant(func(tenant int) {
		l.insist(t.Context(), "PUT", fmt.Sprint("/tenants/t", tenant), "")
		l.enqueue(t.Context(), tenant)
	})

	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() { l.load(ctx) })
	for _, p := range s.running() {
		s.await("all processes are ready", s.checkReady)
		s.reinstall(p)
		s.await("with an empty "+string(p.id)+", all processes are ready", s.checkReady)
	}
	stop()
	load.Wait()

	l.forEachTenant(l.verify)
	t.Logf("%d tenants have all %d jobs, once and in order; %d requests were repeated",
		len(l.jobs), len(slices.Concat(l.jobs...)), l.repeated.Load())
}

func (s *site) checkReady() error {
	for _, p := range s.running() {
		if r := s.send(p, "GET", "/raft/readyz", ""); r.status != http.StatusOK {
			return fmt.Errorf("%s is not ready: %d %s", p.id, r.status, r.body)
		}
	}
	return nil
}

// ledger has the payloads that each tenant has acknowledged. Only one client writes to a tenant.
type ledger struct {
	*site
	jobs     [][]string
	repeated atomic.Int64
}

// maxListed is how many jobs the server lists.
const maxListed = 100

func (l *ledger) forEachTenant(f func(tenant int)) {
	var workers sync.WaitGroup
	for first := range clientCount {
		workers.Go(func() {
			for tenant := first; tenant < len(l.jobs) && !l.t.Failed(); tenant += clientCount {
				f(tenant)
			}
		})
	}
	workers.Wait()
}

// load writes to all tenants in turn, until ctx ends.
func (l *ledger) load(ctx context.Context) {
	for ctx.Err() == nil && !l.t.Failed() {
		l.forEachTenant(func(tenant int) {
			select {
			case <-ctx.Done():
			case <-time.After(20 * time.Millisecond):
				if len(l.jobs[tenant]) < maxListed {
					l.enqueue(l.t.Context(), tenant)
				}
			}
		})
	}
}

func (l *ledger) enqueue(ctx context.Context, tenant int) {
	payload := fmt.Sprint(tenant, "-", len(l.jobs[tenant]))
	l.insist(ctx, "POST", fmt.Sprintf("/tenants/t%d/jobs?payload=%s", tenant, payload), payload)
	l.jobs[tenant] = append(l.jobs[tenant], payload)
}

// insist repeats a request, through any process, until it has succeeded. No process may deny that
// the tenant exists.
func (l *ledger) insist(ctx context.Context, method, path, key string) (body string) {
	for end := time.Now().Add(launch.Patience); ctx.Err() == nil; l.repeated.Add(1) {
		running := l.running()
		p := running[rand.N(len(running))]
		r := l.send(p, method, path, key)
		if r.status == http.StatusOK {
			return r.body
		}
		if (r.status != 0 && r.status < http.StatusInternalServerError) || time.Now().After(end) {
			l.t.Errorf("%s answers %s %s with %d: %s", p.id, method, path, r.status, r.body)
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	return ""
}

func (l *ledger) verify(tenant int) {
	var jobs []struct{ Payload string }
	body := l.insist(l.t.Context(), "GET", fmt.Sprintf("/tenants/t%d/jobs", tenant), "")
	assert.NoError(l.t, json.Unmarshal([]byte(body), &jobs))
	var payloads []string
	for _, job := range jobs {
		payloads = append(payloads, job.Payload)
	}
	assert.Equal(l.t, l.jobs[tenant], payloads, "the jobs of t%d", tenant)
}

// reinstall kills a process, and starts it with the same settings on an empty directory.
func (s *site) reinstall(p *process) {
	s.kill(p)
	require.NoError(s.t, os.RemoveAll(p.dir))
	next := *p
	s.launch(&next)
}
