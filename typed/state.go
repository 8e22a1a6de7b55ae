package typed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// stateType is what is known about the type of a state.
type stateType[S any] struct {
	coder       coder[S]   // if savesItself, only for what was saved before
	unfit       error      // why coder can't be used
	maps        [][]int    // the fields that are never nil; an empty index is S itself
	inspected   *pack.Type // says what its snapshots may lose
	rebuild     func(*S)   // see Rebuild; nil: none
	savesItself bool
	digests     bool
}

// What a state has that saves itself.
type (
	snapshotter interface{ Snapshot() (fsm.Saver, error) }
	restorer    interface {
		Restore(r fsm.SnapshotReader) error
	}
)

func newStateType[S any](o *options) (t stateType[S], err error) {
	if t.rebuild, _ = o.rebuild.(func(*S)); t.rebuild == nil && o.rebuild != nil {
		return t, fmt.Errorf("the function of Rebuild is a %T, not a %T", o.rebuild, t.rebuild)
	}
	var state any = new(S)
	_, saves := state.(snapshotter)
	_, restores := state.(restorer)
	_, digests := state.(fsm.Digester)
	if saves != restores || digests && !saves {
		return t, errors.New("a state that saves itself needs both Snapshot() (fsm.Saver, error) and " +
			"Restore(fsm.SnapshotReader) error")
	}
	switch state.(type) {
	case fsm.Durable, fsm.LeaderWatcher, fsm.ConfigurationWatcher, fsm.BatchApplier:
		return t, errors.New("the methods Applied, ApplyBatch, OnConfiguration, OnLeaderStart and " +
			"OnLeaderStop would never be called: use Node.WhileLeading or Node.Events, or write an " +
			"fsm.StateMachine")
	}
	if k := reflect.TypeFor[S]().Kind(); k == reflect.Pointer || k == reflect.Interface {
		return t, fmt.Errorf("the state would begin as a nil %v: use the struct itself", k)
	}
	t.savesItself, t.digests = saves, digests || !saves
	t.maps = mapsOf(reflect.TypeFor[S](), nil)
	if t.coder, t.unfit = newCoder[S](o.codec, !saves); saves {
		for _, index := range t.maps {
			if pack.IsTable(fieldOf(new(S), index).Type()) {
				return t, errors.New("a state that saves itself can't pin a typed.Map: remove the methods " +
					"Snapshot, Restore and Digest, which a Map does not need, or use another tree")
			}
		}
		t.inspected, err = pack.CompileSaved(reflect.TypeFor[S](), "Snapshot", "Restore")
		return t, err
	}
	t.inspected = t.coder.packed
	return t, t.unfit
}

// mapsOf returns the exported Go maps and Maps in t, and in the structs that are part of it.
func mapsOf(t reflect.Type, at []int) (all [][]int) {
	switch {
	case t.Kind() == reflect.Map, pack.IsTable(t):
		return [][]int{at}
	case t.Kind() == reflect.Struct:
		for f := range t.Fields() {
			if f.IsExported() || f.Anonymous && f.Type.Kind() == reflect.Struct {
				all = append(all, mapsOf(f.Type, append(at[:len(at):len(at)], f.Index...))...)
			}
		}
	}
	return all
}

func fieldOf[S any](s *S, index []int) reflect.Value {
	v := reflect.ValueOf(s).Elem()
	for _, i := range index {
		v = v.Field(i)
	}
	return v
}

func (t *stateType[S]) empty() *S {
	s := new(S)
	t.makeMaps(s)
	t.derive(s)
	return s
}

// tryDerive is derive for a backup. Once that is in the log, a panic would fail every member.
func (t *stateType[S]) tryDerive(s *S) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the function of typed.Rebuild panics: %v", p)
		}
	}()
	t.makeMaps(s)
	t.derive(s)
	return nil
}

// derive makes the fields that are not stored.
func (t *stateType[S]) derive(s *S) {
	if t.rebuild != nil {
		t.rebuild(s)
		t.makeMaps(s)
	}
}

// makeMaps replaces nil maps by empty ones. Otherwise the first command to use a map that a release
// has added would panic, on every member. And what it sets in a copy of a Map would be lost.
func (t *stateType[S]) makeMaps(s *S) {
	for _, index := range t.maps {
		if m := fieldOf(s, index); m.Kind() != reflect.Map {
			pack.TableIn(m).Make()
		} else if m.IsNil() {
			m.Set(reflect.MakeMap(m.Type()))
		}
	}
}

// setReadOnly lets only commands change the Maps of a state.
func (t *stateType[S]) setReadOnly(s *S, readOnly bool) {
	for _, index := range t.maps {
		if m := fieldOf(s, index); m.Kind() != reflect.Map {
			pack.TableIn(m).SetReadOnly(readOnly)
		}
	}
}

// draft begins to encode s. It leaves out the maps that makeMaps brings back, so that an earlier
// release can read a state that has new ones, until they are used.
func (t *stateType[S]) draft(s *S, z pack.Zeros) (state encodedState, err error) {
	shallow := *s
	for _, index := range t.maps {
		if m := fieldOf(&shallow, index); m.Kind() == reflect.Map && m.Len() == 0 {
			m.SetZero()
		}
	}
	if t.coder.own != nil {
		b, err := t.coder.append(nil, &shallow)
		check := func(context.Context) error { return t.coder.check(b) }
		return encodedState{pack.Finished(b), check}, err
	}
	draft, err := t.coder.packed.Draft(&shallow, z)
	if state.draft = draft; !t.coder.packed.ReadsBack() {
		state.check = func(ctx context.Context) error { return draft.Check(ctx, new(S)) }
	}
	return state, err
}

// decode reads what a draft has saved.
func (t *stateType[S]) decode(r io.Reader, s *S) error {
	if t.coder.own == nil {
		return t.coder.packed.DecodeFrom(r, s)
	}
	b, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return t.coder.own.unmarshal(b, s)
}

// digestZeros returns the rule for the digests of a group. Those of 8c3307c8 have a zero decimal,
// so a release that adds such a field would seem to have diverged. They leave it out only while
// the members' programs differ, and none is of 8c3307c8, which reports no schema.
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
