package snapshotter

import (
	"bytes"
	"context"
	"crypto/sha256"
	"hash"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

func TestBackgroundHashEqualsThePlainOne(t *testing.T) {
	for seed := range uint64(4) {
		r, noise := rand.New(rand.NewPCG(seed, 0)), rand.NewChaCha8([32]byte{byte(seed)})
		mostlyIdle := func() bool { return r.IntN(4) > 0 }
		got, want, buffer := newBackgroundHash(sha256.New(), mostlyIdle), sha256.New(), make([]byte, 3*hashPieceBytes)
		for range 30 {
			p := buffer[:[]int{0, 1, hashPieceBytes, r.IntN(len(buffer))}[r.IntN(4)]]
			noise.Read(p) // overwrites what the last Write was given
			got.Write(p)
			want.Write(p)
			switch r.IntN(12) {
			case 0:
				require.Equal(t, want.Sum(nil), got.Sum(nil), "seed %d", seed)
			case 1:
				got.Reset()
				want.Reset()
			}
		}
		require.Equal(t, want.Sum(nil), got.Sum(nil), "seed %d", seed)
	}
}

// slowHash needs a second for each write.
type slowHash struct{ hash.Hash }

func (slowHash) Write(p []byte) (int, error) {
	<-time.After(time.Second)
	return len(p), nil
}

func TestBackgroundHashHasABoundedQueue(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		idle := true
		h := newBackgroundHash(slowHash{sha256.New()}, func() bool { return idle })
		piece, begun := make([]byte, hashPieceBytes), time.Now()
		var written atomic.Int64
		go func() {
			for range maxHashPieces + 5 {
				h.Write(piece)
				written.Add(1)
			}
		}()
		synctest.Wait()
		require.EqualValues(t, maxHashPieces, written.Load())
		pass(5 * time.Second)
		require.EqualValues(t, maxHashPieces+5, written.Load())
		h.Sum(nil)
		require.Equal(t, (maxHashPieces+5)*time.Second, time.Since(begun))

		idle = false
		h.Write(piece)
		require.Equal(t, (maxHashPieces+6)*time.Second, time.Since(begun), "nothing is queued beside a busy log")
	})
}

func TestLogIsIdleUntilAnyGroupWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := NewShared(-1)
		require.True(t, s.logIsIdle())
		s.LogSynced(time.Millisecond)
		require.False(t, s.logIsIdle())
		pass(quietAfter)
		require.True(t, s.logIsIdle())
	})
}

// A store without a host hashes by itself, as earlier releases do.
func TestOverlappedSnapshotPassesThePlainChecks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		state := make([]byte, 2<<20+5)
		rand.NewChaCha8([32]byte{}).Read(state)
		h := newHost(t, 0)
		r := h.start(stateOf(0), snapshot.Policy{})
		r.source = h.start(func(ctx context.Context, w fsm.SnapshotWriter) error {
			require.Implements(t, (*overlappable)(nil), w)
			return fsm.Bytes(state).Save(ctx, w)
		}, snapshot.Policy{})
		r.source.timeSave(t)
		meta := r.source.o.Store.All()[0]
		r.Install(raft.Peer{ID: "q"}, meta)
		pass(time.Second)

		var backup bytes.Buffer
		require.NoError(t, r.o.Store.Export(&backup, meta.Last))
		plain, err := snapshot.Open(vfs.NewMem(h.rand), "s", snapshot.Options{Group: "g", Peer: "p"})
		require.NoError(t, err)
		_, err = plain.Import(&backup)
		require.NoError(t, err)
		in, err := plain.Install(meta)
		require.NoError(t, err)
		require.Implements(t, (*overlappable)(nil), in)
		require.NoError(t, in.Close())
	})
}
