package snapshot_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/snapshot"
)

func TestReception(t *testing.T) {
	files, st := mem(1), state{"": []byte("stream"), "f": []byte("file")}
	from, to := open(t, files, "from"), open(t, files, "to")
	meta := mustSave(t, files, from, at(1), st)
	receive := func() snapshot.Reception {
		r, err := to.Receive(meta)
		require.NoError(t, err)
		lost, _ := r.Next()
		r.Lost(lost)
		for request, ok := r.Next(); ok; request, ok = r.Next() {
			reply, err := from.Serve(0, request, nil)
			require.NoError(t, err)
			require.NoError(t, r.Got(request, reply))
		}
		require.Equal(t, []int64{10, 10}, []int64{r.Bytes(), r.Total()})
		return r
	}
	require.NoError(t, receive().Abandon())
	require.Empty(t, list(t, files, "to"))

	_, err := receive().Commit()
	require.NoError(t, err)
	requireState(t, st, to, at(1))
}
