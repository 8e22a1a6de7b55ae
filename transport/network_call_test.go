package transport

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// echo is a handler that serves requests with what they say, and counts them.
type echo struct {
	inbox
	served int
}

func (h *echo) Serve(_ context.Context, r *Request) ([]byte, func(), error) {
	h.served++
	return append([]byte(r.From), r.Body...), nil, nil
}

func request(body string) *Request {
	return &Request{Cluster: "c", Group: "g", From: "A", To: "B", Body: []byte(body)}
}

func TestNetworkCallsUseTheSameLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, h := NewNetwork(1), &echo{}
		a, b := n.Transport("a"), n.Transport("b")
		defer a.Close()
		defer b.Close()
		require.NoError(t, b.Register(Member{"c", "g", "B"}, h))
		call := func(want error, took time.Duration) {
			t.Helper()
			start := time.Now()
			reply, err := a.Call(t.Context(), "b", request("x"))
			require.ErrorIs(t, err, want)
			if want == nil {
				require.Equal(t, "Ax", string(reply))
			}
			require.Equal(t, took, time.Since(start))
		}
		call(nil, 0)
		slow := Link{DelayMin: time.Second, DelayMax: time.Second}
		n.SetLink("a", "b", slow)
		n.SetLink("b", "a", slow)
		call(nil, 2*time.Second)
		n.SetLink("a", "b", Link{Cut: true})
		call(ErrUnreachable, 0)
		require.Equal(t, 2, h.served)
		n.SetLink("a", "b", Link{})
		n.SetLink("b", "a", Link{Cut: true})
		call(ErrUnreachable, 0)
		require.Equal(t, 3, h.served, "the reply was lost, the request not")
		n.SetLink("b", "a", Link{})
		n.Partition([]string{"a"})
		call(ErrUnreachable, 0)
		n.Heal()
		for _, lossy := range []string{"a", "b"} {
			n.SetLink(lossy, map[string]string{"a": "b", "b": "a"}[lossy], Link{Drop: 1})
			call(context.DeadlineExceeded, MaxCallTime)
			n.SetLink(lossy, map[string]string{"a": "b", "b": "a"}[lossy], Link{})
		}
		require.Equal(t, 4, h.served)
		n.SetLink("a", "b", slow)
		ended := make(chan struct{})
		go func() { defer close(ended); call(ErrUnreachable, time.Second) }()
		synctest.Wait()
		n.Partition([]string{"a"}) // drops what is in flight
		<-ended
		n.Heal()
		n.SetLink("a", "b", Link{})
		call(nil, 0)
	})
}

func TestNetworkCallsDoNotChangeTheFaultsOfMessages(t *testing.T) {
	run := func(calls int) (got []uint64) {
		synctest.Test(t, func(t *testing.T) {
			n := NewNetwork(7)
			a, _, in := pair(t, n)
			n.SetLink("a", "b", Link{Drop: 0.5})
			for range calls {
				ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
				_, err := a.Call(ctx, "b", request(""))
				require.Error(t, err)
				cancel()
			}
			sendRounds(a, 1, 100)
			synctest.Wait()
			got = in.rounds()
		})
		return got
	}
	require.Equal(t, run(0), run(5))
}
