package mesh_test

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/transport"
)

func TestLargeRequestsAtOnceOnANewConnection(t *testing.T) {
	onBoth(t, func(t *testing.T, via carrier) {
		a, b := via.open(t, local, mesh.WithCluster("c")), via.open(t, local)
		meshtest.Serving(t, b, meshtest.ChunkOf(1))
		var calls sync.WaitGroup
		for range transport.MaxConcurrentRequests / 2 {
			calls.Go(func() {
				r := meshtest.RequestTo("s")
				r.Body = make([]byte, transport.MaxRequestBytes)
				_, err := a.Call(t.Context(), b.Addr(), r)
				assert.NoError(t, err)
			})
		}
		calls.Wait()
	})
}
