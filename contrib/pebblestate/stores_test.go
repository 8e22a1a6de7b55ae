package pebblestate

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/node"
)

const testDir = "/member/typed-state"

var quiet = slog.New(slog.DiscardHandler)

func engineOn(fs vfs.FS) kv.Engine {
	return New(Cache(8 << 20)).(interface {
		WithFS(vfs.FS) node.StateStorage
	}).WithFS(fs)
}

func tryOpen(fs vfs.FS) (kv.Store, error) {
	return engineOn(fs).OpenStore(context.Background(), kv.Options{Dir: testDir, Logger: quiet})
}

func open(t *testing.T, fs vfs.FS) kv.Store {
	t.Helper()
	s, err := tryOpen(fs)
	require.NoError(t, err)
	return s
}

func openCopy(t *testing.T, fs vfs.FS, source string) *store {
	t.Helper()
	s, err := engineOn(fs).OpenStore(t.Context(), kv.Options{Dir: source + ".copy", CopyOf: source, Logger: quiet})
	require.NoError(t, err)
	return s.(*store)
}

func entries(r kv.Reader, from, before []byte, descending bool) ([]string, error) {
	var all []string
	it := r.Scan(from, before, descending)
	for key, value, ok := it.Next(); ok; key, value, ok = it.Next() {
		all = append(all, fmt.Sprintf("%q=%s", key, value))
	}
	return all, it.Close()
}

func content(t *testing.T, r kv.Reader) []string {
	t.Helper()
	all, err := entries(r, nil, []byte{0xff}, false)
	require.NoError(t, err)
	return all
}

func seeded(seed int) *rand.Rand { return rand.New(rand.NewPCG(uint64(seed), 72)) }
