package client_test

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// cutOff plays a member that has just lost its group. Its readiness probe passes for another five seconds.
func cutOff() http.HandlerFunc {
	since := time.Now()
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/raft/readyz":
			hang(w, r)
		case time.Since(since) >= 5*time.Second:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}
}

func TestAMemberThatStaysDownCostsOneRequest(t *testing.T) {
	withDeadline := func(d time.Duration) func(context.Context) (context.Context, context.CancelFunc) {
		return func(ctx context.Context) (context.Context, context.CancelFunc) { return context.WithTimeout(ctx, d) }
	}
	for name, c := range map[string]struct {
		limit func(context.Context) (context.Context, context.CancelFunc)
		pause time.Duration
	}{
		"a rare caller":  {withDeadline(5 * time.Second), 10 * time.Second},
		"a hasty caller": {withDeadline(100 * time.Millisecond), 200 * time.Millisecond},
		"a caller that cancels": {func(ctx context.Context) (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(ctx)
			time.AfterFunc(2*time.Second, cancel)
			return ctx, cancel
		}, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			onNetwork(t, func(t *testing.T, n *network) {
				for _, down := range []func() http.HandlerFunc{cutOff, func() http.HandlerFunc { return hang }} {
					n.set(down(), "n2")
					failed := 0
					for range 60 {
						ctx, cancel := c.limit(t.Context())
						if _, err := n.do(ctx, "GET", "/", nil); err != nil {
							failed++
						}
						cancel()
						time.Sleep(c.pause)
					}
					require.Equal(t, 1, failed)

					n.set(nil, "n2")
					n.readmit()
					require.Equal(t, map[string]int{"n1": 2, "n2": 2, "n3": 2}, n.spread("GET"))
				}
			})
		})
	}
}

func TestAnUnreadyMemberIsUsedWhenAllOthersKeepFailing(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.set(hang, "n2")
		n.spread("GET")
		n.set(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/raft/readyz" {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}, "n2")
		for range 10 {
			n.readmit()
		}
		require.NotContains(t, n.spread("GET"), "n2")

		n.set(unchanged, "n1", "n3")
		n.succeed("POST", "/")
	})
}

func TestProbesAreFewAndNeedRequests(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		probes := func() int {
			synctest.Wait()
			n.mu.Lock()
			defer n.mu.Unlock()
			return n.probes
		}
		n.set(unchanged, "n2")
		n.spread("GET")
		time.Sleep(time.Hour)
		require.Zero(t, probes())

		for range 100 {
			n.succeed("GET", "/")
			time.Sleep(time.Second)
		}
		require.Equal(t, 10, probes())
	})
}
