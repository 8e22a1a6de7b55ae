package apply

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/message"
)

// PinDigest captures a point-in-time view of the state, for hashing. The applier passes a PinDigest to its Compare
// callback, which may call it several times, but not after returning.
type PinDigest func() (fsm.Saver, error)

// offerDigest calls a.Compare if a new configuration entry asks the members to compare state hashes. The argument says
// whether the state is exactly at that entry. If not, as after restoring a snapshot, this member provides no hash.
func (a *Applier) offerDigest(exact bool) {
	at := a.members.Verification.Pending
	if at <= a.offered || a.Compare == nil {
		return
	}
	a.offered = at
	var pin PinDigest
	if d, ok := a.machine.(fsm.Digester); ok && exact && a.kept <= at {
		pin = func() (fsm.Saver, error) { return a.pause("Digest", d.Digest) }
	}
	a.Compare(at, pin)
}

// Sum hashes a point-in-time view of the state, and releases the view. It also returns how many bytes it has hashed. Members
// of all releases must get the same sum, which docs/internals/FORMAT.md defines.
func Sum(ctx context.Context, state fsm.Saver) (sum message.Sum, size int64, err error) {
	if state == nil {
		return message.Sum{}, 0, errors.New("the state machine returned neither a Saver nor an error")
	}
	defer state.Release()
	w := &digestWriter{hasher{ctx: ctx, hash: sha256.New()}, map[string][]byte{}}
	if err := errors.Join(state.Save(ctx, w), ctx.Err()); err != nil {
		return message.Sum{}, 0, err
	}
	all := w.hash.Sum(nil)
	for _, name := range slices.Sorted(maps.Keys(w.files)) {
		all = fmt.Appendf(all, "%s\x00%s", name, w.files[name])
	}
	return sha256.Sum256(all), w.size, nil
}

// hasher is a writer that hashes until its context ends.
type hasher struct {
	ctx  context.Context
	hash hash.Hash
	size int64
}

func (h *hasher) Write(p []byte) (int, error) {
	if err := h.ctx.Err(); err != nil {
		return 0, err
	}
	h.size += int64(len(p))
	return h.hash.Write(p)
}

// digestWriter is a [fsm.SnapshotWriter] that keeps only hashes.
type digestWriter struct {
	hasher
	files map[string][]byte
}

func (w *digestWriter) AddFile(name, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	h := &hasher{ctx: w.ctx, hash: sha256.New()}
	_, err = io.Copy(h, f)
	w.files[name] = h.hash.Sum(nil)
	w.size += h.size
	return errors.Join(err, f.Close())
}
