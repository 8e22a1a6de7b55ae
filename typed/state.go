package typed

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// stateType describes S, the Go type of the application's state. Its methods take the state as a *S in an interface
// value.
//
// stateType and [machine] avoid generics to save compile time. Generic code would be compiled again for every
// application.
type stateType struct {
	goType reflect.Type
	own    *ownCodec // nil for the default codec
	// packed encodes and decodes the state. If the state has its own Snapshot method, packed only reads snapshots that
	// predate the method.
	packed *pack.Type
	// unfit is the reason why package pack can't encode the state's type, or nil. If it is set, packed must not be
	// used.
	unfit error
	// maps holds the reflect index path of each map field of the state. An empty path means that the state itself is a
	// map. makeMaps keeps these maps allocated.
	maps [][]int
	// mapFields describes each [Map] in the state, with its indexes. indexed is true if there is any index.
	mapFields []*mapField
	indexed   bool
	// inspected describes the state's type, for detecting data that a snapshot would lose. It equals t.packed, unless
	// the state has its own Snapshot method.
	inspected *pack.Type
	// rebuild is the user's [Rebuild] function, which computes the state's fields that are not stored. It may be nil.
	rebuild     func(any)
	savesItself bool
	digests     bool

	// rollback says how to undo a failed command under the option [Atomic]. It is set even if the option is off,
	// because older log entries may have used it.
	rollback rollbackPlan
}

// A state type implements these interfaces if it writes and reads its own snapshots, instead of relying on this
// package's encoding.
type (
	snapshotter interface{ Snapshot() (fsm.Saver, error) }
	restorer    interface {
		Restore(r fsm.SnapshotReader) error
	}
)

func newStateType[S any](o *options) (t stateType, err error) {
	if rebuild, _ := o.rebuild.(func(*S)); rebuild != nil {
		t.rebuild = func(s any) { rebuild(s.(*S)) }
	} else if o.rebuild != nil {
		return t, fmt.Errorf("the function of Rebuild is a %T, not a %T", o.rebuild, rebuild)
	}
	t.goType, t.own = reflect.TypeFor[S](), o.codec
	if err = t.compile(); err != nil {
		return t, err
	}
	t.rollback = newRollbackPlan(t.goType, t.rebuild != nil)
	if !o.atomic {
		return t, nil
	}
	// [Atomic] allows unexported [Map] fields. Add them to t.maps, so that they too are preallocated, and read-only in
	// queries.
	for _, at := range t.rollback.tables {
		if !slices.ContainsFunc(t.maps, func(index []int) bool { return slices.Equal(index, at) }) {
			t.maps = append(t.maps, at)
		}
	}
	return t, cmp.Or(t.rollback.impossible, t.rollback.costly)
}

// compile analyzes the state's Go type, and sets up its encoding for snapshots. It returns an error if the type can't
// be used as a state.
func (t *stateType) compile() (err error) {
	state := t.zero()
	_, saves := state.(snapshotter)
	_, restores := state.(restorer)
	_, digests := state.(fsm.Digester)
	if saves != restores || (digests && !saves) {
		return errors.New("a state that saves itself needs both Snapshot() (fsm.Saver, error) and " +
			"Restore(fsm.SnapshotReader) error")
	}
	switch state.(type) {
	case fsm.Durable, fsm.LeaderWatcher, fsm.ConfigurationWatcher, fsm.BatchApplier:
		return errors.New("the methods Applied, ApplyBatch, OnConfiguration, OnLeaderStart and " +
			"OnLeaderStop would never be called: use Node.WhileLeading or Node.Events, or write an " +
			"fsm.StateMachine")
	}
	if k := t.goType.Kind(); k == reflect.Pointer || k == reflect.Interface {
		return fmt.Errorf("the state would begin as a nil %v: use the struct itself", k)
	}
	t.savesItself, t.digests = saves, digests || !saves
	t.maps = mapsOf(t.goType, nil)
	t.mapFields = mapFieldsOf(mapField{path: cmp.Or(t.goType.Name(), "state"), storedPath: "state", goType: t.goType, stored: true})
	t.packed, t.unfit = compileType(t.goType, t.own, !saves)
	if saves {
		for _, index := range t.maps {
			if pack.IsTable(fieldOf(state, index).Type()) {
				return errors.New("a state that saves itself can't pin a typed.Map: remove the methods " +
					"Snapshot, Restore and Digest, which a Map does not need, or use another tree")
			}
		}
		t.inspected, err = pack.CompileSaved(t.goType, "Snapshot", "Restore")
		return err
	}
	t.inspected = t.packed
	return t.unfit
}

// mapsOf returns the index paths of the exported fields of t that are a Go map or a [Map]. It also searches nested
// structs.
func mapsOf(t reflect.Type, at []int) (all [][]int) {
	switch {
	case t.Kind() == reflect.Map, pack.IsTable(t):
		return [][]int{at}
	case t.Kind() == reflect.Struct:
		for f := range t.Fields() {
			if f.IsExported() || (f.Anonymous && f.Type.Kind() == reflect.Struct) {
				all = append(all, mapsOf(f.Type, append(at[:len(at):len(at)], f.Index...))...)
			}
		}
	}
	return all
}

func fieldOf(s any, index []int) reflect.Value {
	v := reflect.ValueOf(s).Elem()
	for _, i := range index {
		v = v.Field(i)
	}
	return v
}

func (t *stateType) zero() any { return reflect.New(t.goType).Interface() }

func (t *stateType) empty() any {
	s := t.zero()
	t.makeMaps(s)
	t.derive(s)
	// An empty state has no duplicates.
	_ = t.settleIndexes(s)
	return s
}

// finishLoading prepares a decoded state for commands and queries. localTimes is the field of [store].
func (t *stateType) finishLoading(s any, localTimes bool) {
	if localTimes {
		t.setLocalTimes(s, true)
	}
	t.derive(s)
	// Duplicates in a snapshot were stored before the index was unique. They only cause a warning.
	_ = t.settleIndexes(s)
	t.setReadOnly(s, true)
}

// tryDerive runs the user's [Rebuild] function on the state from a backup, and returns any panic as an error. That
// rejects the backup before it enters the log, where the panic would fail every member.
func (t *stateType) tryDerive(s any) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the function of typed.Rebuild panics: %v", p)
		}
	}()
	t.makeMaps(s)
	t.derive(s)
	return nil
}

// derive runs the user's [Rebuild] function, which computes the state's fields that are not stored.
func (t *stateType) derive(s any) {
	if t.rebuild != nil {
		t.rebuild(s)
		t.makeMaps(s)
	}
}

// makeMaps allocates the state's map fields that are still nil. Writing to a nil Go map would panic on every member. An
// unallocated [Map] would not share its entries with copies of the field, so writes through a copy would be lost.
func (t *stateType) makeMaps(s any) {
	for _, index := range t.maps {
		if m := fieldOf(s, index); m.Kind() != reflect.Map {
			pack.TableIn(m).Make()
		} else if m.IsNil() {
			m.Set(reflect.MakeMap(m.Type()))
		}
	}
}

// setReadOnly makes every [Map] in the state s read-only, or writable again. That keeps queries from modifying them.
func (t *stateType) setReadOnly(s any, readOnly bool) {
	for _, index := range t.maps {
		if m := fieldOf(s, index); m.Kind() != reflect.Map {
			pack.TableIn(m).SetReadOnly(readOnly)
		}
	}
}

// draft quickly captures the state s for a snapshot or a hash. The result's Save method does the slow encoding.
//
// Empty maps are omitted, so that an older release can read a state with a new but unused map field. makeMaps recreates
// them after decoding.
func (t *stateType) draft(s any, z pack.Zeros) (state encodedState, err error) {
	shallow := t.zero()
	fieldOf(shallow, nil).Set(fieldOf(s, nil))
	for _, index := range t.maps {
		if m := fieldOf(shallow, index); m.Kind() == reflect.Map && m.Len() == 0 {
			m.SetZero()
		}
	}
	if t.own != nil {
		b, err := t.own.marshal(shallow)
		// Copy the bytes, because the user's codec may reuse its buffer.
		b = bytes.Clone(b)
		check := func(context.Context) error { return t.own.unmarshal(bytes.Clone(b), t.zero()) }
		return encodedState{draft: pack.Finished(b), check: check}, err
	}
	draft, err := t.packed.Draft(shallow, z)
	state.draft = draft
	if !t.packed.ReadsBack() {
		state.check = func(ctx context.Context) error { return draft.Check(ctx, t.zero()) }
	}
	return state, err
}

// decode reads an encoded state from r into s, with the application's codec. It puts the entries of each [Map] onto the
// disk, unless that is nil.
func (t *stateType) decode(disk *btree.Disk, r io.Reader, s any) error {
	if t.own == nil {
		return t.packed.DecodeOnto(disk, r, s)
	}
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return t.own.unmarshal(b, s)
}

// digestZeros decides whether the state's hash includes zero-valued fields whose type has a MarshalBinary method.
//
// They are omitted only during a rolling upgrade of the application, when a newly added field would make old and new
// members hash differently. They are never omitted if a member is missing from c.Schemas: it may run release 6 of this
// library, which always hashes them.
func digestZeros(c *raft.Configuration) pack.Zeros {
	if len(c.Schemas) < 2 {
		return pack.KeepZero
	}
	for _, p := range c.Members() {
		if !hasSchema(c, p.ID) {
			return pack.KeepZero
		}
	}
	return pack.OmitBlank
}
