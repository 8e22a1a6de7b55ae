package statetype

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"reflect"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// Encoded is the fsm.Saver for a partly encoded state. If user code took part in the encoding, Save first checks
// that the state can be decoded. An unreadable snapshot would lose data once the log is compacted.
type Encoded struct {
	Draft *pack.Draft
	// check verifies that the encoded state can be decoded again. It is nil if decoding can't fail.
	check func(context.Context) error
	// view holds the entries of the Maps on disk, or is nil.
	view kv.View
}

// ReadFrom makes Save read the entries of Maps on disk from the view. Release closes the view.
func (s *Encoded) ReadFrom(view kv.View) {
	s.view = view
	s.Draft.ReadFrom(view)
}

// Unchecked returns a saver that does not try to decode the state, for bytes that are never restored.
func (s Encoded) Unchecked() Encoded {
	s.check = nil
	return s
}

// Save implements [fsm.Saver].
func (s Encoded) Save(ctx context.Context, w fsm.SnapshotWriter) error {
	if s.check != nil {
		if err := s.check(ctx); err != nil {
			return cmp.Or(ctx.Err(),
				fmt.Errorf("typed: the state is not saved, because it could not be restored: %w", err))
		}
	}
	return s.Draft.Save(ctx, w)
}

// Release implements [fsm.Saver].
func (s Encoded) Release() {
	if s.view != nil {
		s.view.Close()
	}
}

// Draft quickly captures the state s for a snapshot or a hash. The result's Save method does the slow encoding.
//
// Empty maps are omitted, so that an older release can read a state with a new but unused map field. MakeMaps recreates
// them after decoding.
func (t *Type) Draft(s any, z pack.Zeros) (state Encoded, err error) {
	shallow := t.Zero()
	Field(shallow, nil).Set(Field(s, nil))
	for _, index := range t.maps {
		if m := Field(shallow, index); m.Kind() == reflect.Map && m.Len() == 0 {
			m.SetZero()
		}
	}
	if t.own != nil {
		b, err := t.own.Marshal(shallow)
		// Copy the bytes, because the user's codec may reuse its buffer.
		b = bytes.Clone(b)
		check := func(context.Context) error { return t.own.Unmarshal(bytes.Clone(b), t.Zero()) }
		return Encoded{Draft: pack.Finished(b), check: check}, err
	}
	draft, err := t.packed.Draft(shallow, z)
	state.Draft = draft
	if !t.packed.ReadsBack() {
		state.check = func(ctx context.Context) error { return draft.Check(ctx, t.Zero()) }
	}
	return state, err
}

// Decode reads an encoded state from r into s, with the application's codec. It puts the entries of each typed.Map onto the
// disk, unless that is nil.
func (t *Type) Decode(disk *btree.Disk, r io.Reader, s any) error {
	if t.unfit != nil {
		return fmt.Errorf("it is from before the state had its own method Snapshot, and %w", t.unfit)
	}
	if t.own == nil {
		return t.packed.DecodeOnto(disk, r, s)
	}
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return t.own.Unmarshal(b, s)
}

// DecodeDraft returns a new state that has the content of a draft, except for the entries of any typed.Map.
func (t *Type) DecodeDraft(ctx context.Context, draft *pack.Draft) (any, error) {
	state := t.Zero()
	if t.own == nil {
		return state, draft.Check(ctx, state)
	}
	var b bytes.Buffer
	if err := draft.Save(ctx, &b); err != nil {
		return nil, err
	}
	return state, t.Decode(nil, &b, state)
}

// DecodeCheckpoint reads a state whose Maps are already on the disk into s.
func (t *Type) DecodeCheckpoint(disk *btree.Disk, r *bufio.Reader, s any) error {
	return t.packed.DecodeCheckpoint(disk, r, s)
}

// Inspect searches s for data that a snapshot would lose. It returns nil if s has more than limit values.
func (t *Type) Inspect(s any, limit int) *pack.Inspection { return t.inspected.Inspect(s, limit) }

// HasUserEncoding reports whether a codec or a method MarshalBinary takes part in [Type.Draft].
func (t *Type) HasUserEncoding() bool {
	return !t.savesItself && (t.own != nil || !t.packed.ReadsBack())
}

// IsUnstable reports whether encoding s several times gives different bytes, as gob does for maps.
func (t *Type) IsUnstable(ctx context.Context, s any) bool {
	// A few rounds are not enough, because a small Go map iterates in the same order seven times out of eight.
	const rounds, maxBytes = 100, 16 << 20
	var first [sha256.Size]byte
	var b bytes.Buffer
	for round := 0; round < rounds && (round-1)*b.Len() < maxBytes; round++ {
		b.Reset()
		state, err := t.Draft(s, pack.KeepZero)
		if err != nil || state.Draft.Save(ctx, &b) != nil {
			return false
		}
		if sum := sha256.Sum256(b.Bytes()); round == 0 {
			first = sum
		} else if sum != first {
			return true
		}
	}
	return false
}
