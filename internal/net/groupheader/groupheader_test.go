package groupheader

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

const identity = "0123456789ab.cdef01234567"

func TestTakeLeavesTheProgramsValues(t *testing.T) {
	for _, library := range []string{Any, identity, identity + "," + identity, identity + ", " + identity} {
		for _, own := range []string{"", "orders", "orders.eu", "7", "??", identity + "0", identity + ",orders", "0123456789AB.CDEF01234567"} {
			h := http.Header{Shared: {own}}
			require.Empty(t, Take(h, Shared))
			h[Shared] = []string{library, own, Any}
			require.Equal(t, library, Take(h, Shared))
			require.Equal(t, http.Header{Shared: {own}}, h)
		}
		for _, values := range [][]string{{library}, {library, Any}} {
			h := http.Header{Shared: values}
			require.Equal(t, library, Take(h, Shared))
			require.Empty(t, h)
		}
	}
}
