// Package statetype knows the Go type of an application's state: where its Maps, Logs and indexes are, how to encode it,
// and how to undo a command.
//
// It holds no state and takes no lock. All members of a process share one [Type], which does not change once the first
// has started.
package statetype

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// Type describes S, the Go type of the application's state. Its methods take the state as a *S in an interface
// value.
//
// Type avoids generics to save compile time. Generic code would be compiled again for every
// application.
type Type struct {
	goType reflect.Type
	own    *wire.Codec // nil for the default codec
	// packed encodes and decodes the state. If the state has its own Snapshot method, packed only reads snapshots that
	// predate the method.
	packed *pack.Type
	// unfit is the reason why package pack can't encode the state's type, or nil. If it is set, packed must not be
	// used.
	unfit error
	// maps holds the reflect index path of each map field of the state. An empty path means that the state itself is a
	// map. MakeMaps keeps these maps allocated.
	maps [][]int
	// mapFields describes each typed.Map in the state, with its indexes. indexed is true if there is any index.
	mapFields []*mapField
	indexed   bool
	// inspected describes the state's type, for detecting data that a snapshot would lose. It equals t.packed, unless
	// the state has its own Snapshot method.
	inspected *pack.Type
	// rebuild is the user's typed.Rebuild function, which computes the state's fields that are not stored. It may be nil.
	rebuild     func(any)
	savesItself bool
	digests     bool

	// rollback says how to undo a failed command. It is set even with the option typed.NoRollback,
	// because older log entries may be atomic.
	rollback rollbackPlan
}

// Snapshotter is a state that writes its own snapshots, instead of relying on this package's encoding.
type Snapshotter interface{ Snapshot() (fsm.Saver, error) }

// Restorer is a state that reads the snapshots of a [Snapshotter].
type Restorer interface {
	Restore(r fsm.SnapshotReader) error
}

// Options holds the options of typed.New that concern the state.
type Options struct {
	// Codec and Rebuild may be nil.
	Codec   *wire.Codec
	Rebuild func(state any)
	Atomic  bool
}

// New returns the Type for goType, or an error that tells the user why it can't be a state.
func New(goType reflect.Type, o Options) (*Type, error) {
	t := &Type{goType: goType, own: o.Codec, rebuild: o.Rebuild}
	if err := t.compile(); err != nil {
		return nil, err
	}
	t.rollback = newRollbackPlan(t)
	if !o.Atomic {
		return t, nil
	}
	// An atomic state may have unexported typed.Map fields. Add them to t.maps, so that they too are preallocated, and read-only in
	// queries.
	for _, at := range t.rollback.tables {
		if !slices.ContainsFunc(t.maps, func(index []int) bool { return slices.Equal(index, at) }) {
			t.maps = append(t.maps, at)
		}
	}
	if err := cmp.Or(t.rollback.impossible, t.rollback.costly); err != nil {
		return nil, fmt.Errorf("%w. Or pass the option typed.NoRollback(), with which a failed command keeps its changes, "+
			"and a panic stops every member", err)
	}
	return t, nil
}

// compile analyzes the state's Go type, and sets up its encoding for snapshots. It returns an error if the type can't
// be used as a state.
func (t *Type) compile() (err error) {
	state := t.Zero()
	_, saves := state.(Snapshotter)
	_, restores := state.(Restorer)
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
	t.mapFields = mapFieldsOf(mapField{path: cmp.Or(t.goType.Name(), "state"), goType: t.goType, stored: true})
	t.packed, t.unfit = wire.CompileType(t.goType, t.own, !saves)
	if saves {
		for _, index := range t.maps {
			if pack.IsTable(Field(state, index).Type()) {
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

// GoType returns S.
func (t *Type) GoType() reflect.Type { return t.goType }

// Packed returns the default encoding of S, or nil if that encoding can't be used.
func (t *Type) Packed() *pack.Type {
	if t.unfit != nil || t.own != nil {
		return nil
	}
	return t.packed
}

// SavesItself reports whether *S is a [Snapshotter] and a [Restorer].
func (t *Type) SavesItself() bool { return t.savesItself }

// Digests reports whether the state can be hashed.
func (t *Type) Digests() bool { return t.digests }

// Rebuilds reports whether the application has the option typed.Rebuild.
func (t *Type) Rebuilds() bool { return t.rebuild != nil }

// CheckRollback returns an error that names a field which a [Savepoint] can't restore, if there is one.
func (t *Type) CheckRollback() error { return t.rollback.impossible }

// mapsOf returns the index paths of the exported fields of t that are a Go map or a typed.Map. It also searches nested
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

// Field returns the field of *s that has the given index path.
func Field(s any, index []int) reflect.Value {
	v := reflect.ValueOf(s).Elem()
	for _, i := range index {
		v = v.Field(i)
	}
	return v
}

// Zero returns a pointer to a zero S, into which a snapshot can be decoded.
func (t *Type) Zero() any { return reflect.New(t.goType).Interface() }

// Empty returns the state of a new group.
func (t *Type) Empty() any {
	s := t.Zero()
	t.MakeMaps(s)
	t.derive(s)
	// An empty state has no duplicates.
	_ = t.SettleIndexes(s)
	return s
}

// FinishLoading prepares a decoded state for commands and queries. For localTimes, see [Type.SetLocalTimes].
func (t *Type) FinishLoading(s any, localTimes bool) {
	if localTimes {
		t.SetLocalTimes(s, true)
	}
	t.derive(s)
	// Duplicates in a snapshot were stored before the index was unique. They only cause a warning.
	_ = t.SettleIndexes(s)
	t.SetReadOnly(s, true)
}

// TryRebuild runs the user's typed.Rebuild function on the state from a backup, and returns any panic as an error. That
// rejects the backup before it enters the log, where the panic would fail every member.
func (t *Type) TryRebuild(s any) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the function of typed.Rebuild panics: %v", p)
		}
	}()
	t.MakeMaps(s)
	t.derive(s)
	return nil
}

// derive runs the user's typed.Rebuild function, which computes the state's fields that are not stored.
func (t *Type) derive(s any) {
	if t.rebuild != nil {
		t.rebuild(s)
		t.MakeMaps(s)
	}
}

// MakeMaps allocates the state's map fields that are still nil. Writing to a nil Go map would panic on every member. An
// unallocated typed.Map would not share its entries with copies of the field, so writes through a copy would be lost.
func (t *Type) MakeMaps(s any) {
	for _, index := range t.maps {
		if m := Field(s, index); m.Kind() != reflect.Map {
			pack.TableIn(m).Make()
		} else if m.IsNil() {
			m.Set(reflect.MakeMap(m.Type()))
		}
	}
}

// SetReadOnly makes every typed.Map in the state s read-only, or writable again. That keeps queries from modifying them.
func (t *Type) SetReadOnly(s any, readOnly bool) {
	for _, index := range t.maps {
		if m := Field(s, index); m.Kind() != reflect.Map {
			pack.TableIn(m).SetReadOnly(readOnly)
		}
	}
}

// SetLocalTimes converts the wrappers of time.Time in s to the local time zone, or back to fixed offsets.
func (t *Type) SetLocalTimes(s any, local bool) {
	if !t.savesItself {
		t.packed.SetLocalTimes(s, local)
	}
}
