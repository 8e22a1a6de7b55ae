package mesh_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/transport"
)

// callFor makes a call to B, and gives up after a second, as a member does with a request to its leader.
func callFor(t *testing.T, a *Transport, body string) error {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	r := meshtest.RequestTo("s")
	r.Body = []byte(body)
	_, err := a.Call(ctx, wanAddr("B"), r)
	return err
}

// No single call lasts long enough for the transport's own time limit.
func TestSilentCallConnectionIsReplacedUnderShortDeadlines(t *testing.T) {
	onWAN(t, 10*time.Millisecond, func(t *testing.T, w *wan) {
		a := w.open("A")
		meshtest.Serving(t, w.open("B"), meshtest.ChunkOf(10))
		require.NoError(t, callFor(t, a, ""))
		w.Conns("A", "B")[0].Hold("B")
		for range 4 {
			require.ErrorIs(t, callFor(t, a, ""), context.DeadlineExceeded)
		}
		require.NoError(t, callFor(t, a, ""))
	})
}

// A patient call stays on the silent connection, and reaches the transport's time limit long after the replacement.
func TestTimeoutOnASilentConnectionSparesItsReplacement(t *testing.T) {
	onWAN(t, 10*time.Millisecond, func(t *testing.T, w *wan) {
		a := w.open("A")
		meshtest.Serving(t, w.open("B"), func(_ context.Context, r *transport.Request) ([]byte, error) {
			if string(r.Body) == "slow" {
				time.Sleep(28 * time.Second)
			}
			return nil, nil
		})
		require.NoError(t, callFor(t, a, ""))
		w.Conns("A", "B")[0].Hold("B")
		go a.Call(t.Context(), wanAddr("B"), meshtest.RequestTo("s"))
		for range 4 {
			require.Error(t, callFor(t, a, ""))
		}
		r := meshtest.RequestTo("s")
		r.Body = []byte("slow")
		_, err := a.Call(t.Context(), wanAddr("B"), r)
		require.NoError(t, err)
	})
}

func TestAbandonedCallsDisturbNoOthers(t *testing.T) {
	onWAN(t, 10*time.Millisecond, func(t *testing.T, w *wan) {
		a := w.open("A")
		meshtest.Serving(t, w.open("B"), func(ctx context.Context, r *transport.Request) ([]byte, error) {
			if string(r.Body) != "quick" {
				select {
				case <-time.After(20 * time.Second):
				case <-ctx.Done():
				}
			}
			return nil, ctx.Err()
		})
		patient := make(chan error, 1)
		go func() {
			_, err := meshtest.Fetch(a, wanAddr("B"))
			patient <- err
		}()
		for range 8 {
			require.Error(t, callFor(t, a, "slow"))
			require.NoError(t, callFor(t, a, "quick"))
		}
		require.Len(t, w.Conns("A", "B"), 1, "a connection that carries replies is kept")
		for range 8 {
			require.Error(t, callFor(t, a, "slow"))
		}
		require.NoError(t, <-patient, "a call in progress keeps its connection")
	})
}
