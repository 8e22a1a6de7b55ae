package pebblestate

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
)

// randomKey returns one of a few keys, among them the empty key and keys that are prefixes of others.
func randomKey(r *rand.Rand) []byte {
	var key []byte
	for range r.IntN(4) {
		key = append(key, "\x00ab\xfe"[r.IntN(4)])
	}
	return key
}

func changeAlike(r *rand.Rand, batches ...kv.Batch) {
	for range r.IntN(20) {
		key, other, kind := randomKey(r), randomKey(r), r.IntN(20)
		value := []byte(strings.Repeat(fmt.Sprint(r.IntN(100)), r.IntN(3)*r.IntN(200)))
		for _, b := range batches {
			switch {
			case kind == 0 && string(key) <= string(other):
				b.DeleteRange(key, other)
			case kind < 5 || len(key) == 0:
				b.Delete(key)
			default:
				b.Set(key, value)
			}
		}
	}
}

func requireSameReads(t *testing.T, r *rand.Rand, want, got kv.Reader) {
	t.Helper()
	key, other, descending := randomKey(r), randomKey(r), r.IntN(2) == 0
	wantValue, wantFound, _ := want.Get(key)
	value, found, err := got.Get(key)
	require.NoError(t, err)
	require.Equal(t, wantFound, found, "Get(%q)", key)
	require.Equal(t, string(wantValue), string(value), "Get(%q)", key)

	wantEntries, _ := entries(want, key, other, descending)
	gotEntries, err := entries(got, key, other, descending)
	require.NoError(t, err)
	require.Equal(t, wantEntries, gotEntries, "Scan(%q, %q, %t)", key, other, descending)
}

func TestStoreAgreesWithTheModel(t *testing.T) {
	for seed := range 4 {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { compareWithModel(t, seeded(seed)) })
		})
	}
}

func compareWithModel(t *testing.T, r *rand.Rand) {
	model, err := new(kvtest.Disk).OpenStore(t.Context(), kv.Options{Dir: testDir})
	require.NoError(t, err)
	fs := vfs.NewMem()
	s := open(t, fs)
	var views [][2]kv.View
	closeViews := func(keep int) {
		for len(views) > keep {
			views[0][0].Close()
			views[0][1].Close()
			views = views[1:]
		}
	}
	for range 300 {
		switch n := r.IntN(100); {
		case n < 55:
			want, got := model.NewBatch(), s.NewBatch()
			changeAlike(r, want, got)
			require.NoError(t, want.Commit())
			require.NoError(t, got.Commit())
		case n < 60:
			b := s.NewBatch()
			changeAlike(r, b)
			b.Discard()
		case n < 85:
			require.NoError(t, s.Sync())
		case n < 97:
			views = append(views, [2]kv.View{model.View(), s.View()})
			closeViews(3)
		default:
			closeViews(0)
			require.NoError(t, s.Sync())
			require.NoError(t, s.Close())
			s = open(t, fs)
		}
		requireSameReads(t, r, model, s)
		for _, v := range views {
			requireSameReads(t, r, v[0], v[1])
		}
	}
	closeViews(0)
	require.Equal(t, content(t, model), content(t, s))
	require.NoError(t, s.Close())
}
