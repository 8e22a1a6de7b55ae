package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
)

func TestCreateAndDeleteOnAnyProcess(t *testing.T) {
	bubble.Parallel(t)
	bubble.Test(t, func(t *testing.T) {
		r := newRig(t, 5)
		require.NoError(t, r.up["n5"].Create(r.ctx(), "acme"))
		_, err := tallyAdd.Do(r.ctx(), r.replica("acme"), 7)
		require.NoError(t, err)

		require.NoError(t, r.up["n1"].Create(r.ctx(), "acme"))
		sum, err := tallySum.Do(r.ctx(), r.replica("acme"), struct{}{})
		require.NoError(t, err)
		require.Equal(t, 7, sum, "a repeated Create keeps the state")
		names, err := r.up["n4"].Groups(r.ctx())
		require.NoError(t, err)
		require.Equal(t, []string{"acme"}, names)
		id := r.up["n4"].dir.group("acme").ID
		require.Len(t, r.holders(id), 3)

		require.NoError(t, r.up["n4"].Delete(r.ctx(), "acme"))
		require.Less(t, len(r.holders(id)), 2, "no majority is left")
		require.NoError(t, r.up["n2"].Delete(r.ctx(), "acme"))
		_, err = r.up["n3"].resolve(r.ctx(), "acme")
		require.ErrorIs(t, err, ErrNoGroup)
		r.eventually("all replicas are gone", func() bool { return len(r.holders(id)) == 0 })
	})
}
