package snapshotter

import (
	"bytes"
	"context"
	"crypto/sha256"
	"hash"
	"math/rand/v2"
	"sync"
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
		got, want, buffer := newBackgroundHash(sha256.New(), mostlyIdle, new(sync.WaitGroup)), sha256.New(), make([]byte, 3*hashPieceBytes)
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
	synctest.Test(t, func(t *testing.T) {
		idle := true
		h := newBackgroundHash(slowHash{sha256.New()}, func() bool { return idle }, new(sync.WaitGroup))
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

// lateHash waits for a second before it hashes data that begins with lateMark.
type lateHash struct{ hash.Hash }

const lateMark = 1

func (h lateHash) Write(p []byte) (int, error) {
	if p[0] == lateMark {
		<-time.After(time.Second)
	}
	return h.Hash.Write(p)
}

func TestNothingOvertakesTheQueueOfABackgroundHash(t *testing.T) {
	for name, next := range map[string]struct {
		bytes int
		idle  bool
	}{
		"the sum":                   {0, true},
		"a small write":             {1, true},
		"another piece":             {hashPieceBytes, true},
		"a piece beside a busy log": {hashPieceBytes, false},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			var hashers sync.WaitGroup
			defer hashers.Wait()
			idle, buffer := true, bytes.Repeat([]byte{lateMark}, hashPieceBytes)
			got, want := newBackgroundHash(lateHash{sha256.New()}, func() bool { return idle }, &hashers), sha256.New()
			got.Write(buffer)
			want.Write(buffer)
			synctest.Wait()
			clear(buffer)
			idle = next.idle
			if next.bytes > 0 {
				got.Write(buffer[:next.bytes])
				want.Write(buffer[:next.bytes])
			}
			require.Equal(t, want.Sum(nil), got.Sum(nil))
		})
	}
}

// overlapSpy is a store whose writers and installations only record the arguments of Overlap.
type overlapSpy struct {
	snapshot.Store
	*overlapCall
}

type overlapCall struct {
	newSHA256 func() hash.Hash
	logIsIdle func() bool
}

func (c *overlapCall) Overlap(newSHA256 func() hash.Hash, logIsIdle func() bool) {
	*c = overlapCall{newSHA256, logIsIdle}
}

func (s overlapSpy) Create(meta raft.SnapshotMeta) (snapshot.Writer, error) {
	w, err := s.Store.Create(meta)
	return struct {
		snapshot.Writer
		*overlapCall
	}{w, s.overlapCall}, err
}

func (s overlapSpy) Install(meta raft.SnapshotMeta) (snapshot.Installation, error) {
	in, err := s.Store.Install(meta)
	return struct {
		snapshot.Installation
		*overlapCall
	}{in, s.overlapCall}, err
}

func TestHashOfAMemberFollowsItsLogAndEndsWithTheMember(t *testing.T) {
	for name, begin := range map[string]func(*testing.T, *replica){
		"save": func(t *testing.T, r *replica) { r.timeSave(t) },
		"install whose next chunk is waiting": func(t *testing.T, r *replica) {
			in, err := r.o.Store.Install(raft.SnapshotMeta{Last: raft.LogID{Term: 1, Index: 2}})
			require.NoError(t, err)
			i := &install{snapshotter: r.Snapshotter, replies: make(chan reply, 1)}
			i.replies <- reply{}
			i.opened(in)
			require.NoError(t, in.Close())
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			h, given, begun := newHost(t, 0), &overlapCall{}, time.Now()
			// This cleanup runs after the one that waits for the member.
			t.Cleanup(func() {
				require.Equal(t, 3*time.Second, time.Since(begun), "the member waits for the pieces of an abandoned hash")
			})
			r := h.start(stateOf(0), snapshot.Policy{})
			synctest.Wait()
			r.o.Store = overlapSpy{r.o.Store, given}
			begin(t, r)
			synctest.Wait()
			require.NotNil(t, given.newSHA256)
			sum, piece := given.newSHA256().(*backgroundHash), make([]byte, hashPieceBytes)
			sum.Hash = slowHash{sum.Hash}

			h.LogSynced(time.Millisecond)
			require.False(t, given.logIsIdle())
			sum.Write(piece)
			require.Equal(t, time.Second, time.Since(begun), "nothing is queued beside a busy log")

			require.True(t, given.logIsIdle())
			sum.Write(piece)
			sum.Write(piece)
			require.Equal(t, time.Second, time.Since(begun), "both pieces are queued")
		})
	}
}

// countingStore counts the pieces that its installations hash in the background. Each piece takes a millisecond.
type countingStore struct {
	snapshot.Store
	inBackground *atomic.Int64
}

func (s countingStore) Install(meta raft.SnapshotMeta) (snapshot.Installation, error) {
	in, err := s.Store.Install(meta)
	return countingInstallation{in, s.inBackground}, err
}

type countingInstallation struct {
	snapshot.Installation
	inBackground *atomic.Int64
}

// HandleReply takes virtual time, so that each reply that is due has arrived, however the goroutines are scheduled.
func (in countingInstallation) HandleReply(request, reply []byte) error {
	time.Sleep(time.Microsecond)
	return in.Installation.HandleReply(request, reply)
}

func (in countingInstallation) Overlap(newSHA256 func() hash.Hash, logIsIdle func() bool) {
	in.Installation.(overlappable).Overlap(func() hash.Hash {
		outer := newSHA256().(*backgroundHash)
		outer.Hash = countingHash{outer.Hash, outer, in.inBackground}
		return outer
	}, logIsIdle)
}

type countingHash struct {
	hash.Hash
	outer        *backgroundHash
	inBackground *atomic.Int64
}

func (h countingHash) Write(p []byte) (int, error) {
	<-time.After(time.Millisecond)
	h.outer.mu.Lock()
	defer h.outer.mu.Unlock()
	if len(h.outer.queue) > 0 {
		h.inBackground.Add(1)
	}
	return h.Hash.Write(p)
}

// If the members share processors, a second busy goroutine delays the leader's commits, and the leader lowers the rate.
func TestInstallHashesInTheBackgroundOnlyIfTheSenderIsAhead(t *testing.T) {
	for sendersLimit, inBackground := range map[int64]bool{-1: true, minTransferRate: false} {
		synctest.Test(t, func(t *testing.T) {
			var pieces atomic.Int64
			r := newHost(t, 0).start(stateOf(0), snapshot.Policy{})
			r.source = newHost(t, sendersLimit).start(stateOf(6<<20), snapshot.Policy{})
			r.source.timeSave(t)
			synctest.Wait()
			r.o.Store = countingStore{r.o.Store, &pieces}
			r.Install(raft.Peer{ID: "q"}, r.source.o.Store.All()[0])
			pass(time.Second)
			require.True(t, r.hasSnapshot())
			require.Equal(t, inBackground, pieces.Load() > 0, "at a limit of %d", sendersLimit)
		})
	}
}

func TestLogIsIdleUntilAnyGroupWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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
