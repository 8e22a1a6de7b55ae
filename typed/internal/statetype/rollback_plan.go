package statetype

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// rollbackPlan lists the state's fields that need extra work to roll back a command, because restoring a shallow copy
// of the state struct is not enough for them.
type rollbackPlan struct {
	tables, logs []fieldPath
	small        []*smallField
	rebuilds     bool
	// allowsMaps is false if the state can't have a typed.Map, because it saves itself or has its own codec.
	allowsMaps bool

	// impossible is non-nil if the state has a field that can't be rolled back. The error names the field.
	impossible error
	// costly is non-nil if a state field must be copied before each command, but the user has not allowed that with the
	// tag `codec:",small"`.
	//
	// typed.New ignores this error with typed.NoRollback. Rollback works regardless, so that old atomic commands can always be
	// replayed.
	costly error
}

// smallField is a field of the state that is deep-copied before each command, so that the command can be rolled back.
// Users mark such fields with the tag `codec:",small"`.
type smallField struct {
	path   string
	at     fieldPath
	copier *copier
}

// fieldPath locates a nested field of the state. It is like the argument of [reflect.Value.FieldByIndex], but may also
// contain array indexes.
type fieldPath []int

func (p fieldPath) in(v reflect.Value) reflect.Value {
	for _, i := range p {
		if v.Kind() == reflect.Array {
			v = v.Index(i)
		} else {
			v = v.Field(i)
		}
	}
	return v
}

func (p fieldPath) then(i int) fieldPath { return append(slices.Clip(p), i) }

// maxArrayBytes is the largest array that an atomic state may contain without the tag `codec:",small"`. Arrays are
// copied before each command, so large ones are costly.
const maxArrayBytes = 16 << 10

// newRollbackPlan returns the plan for a state whose type is compiled.
func newRollbackPlan(t *Type) rollbackPlan {
	p := rollbackPlan{rebuilds: t.rebuild != nil, allowsMaps: !t.savesItself && t.own == nil}
	p.add(t.goType, planned{path: cmp.Or(t.goType.Name(), t.goType.String()), stored: true})
	return p
}

// planned describes the field of the state that [rollbackPlan.add] is visiting.
type planned struct {
	path string
	at   fieldPath
	// small is true if the field, or a struct that contains it, has the tag `codec:",small"`. That tag allows copying
	// the field before each command.
	small bool
	// stored is false if the field, or a struct that contains it, is unexported or is tagged `codec:"-"`.
	stored bool
}

func (p *rollbackPlan) add(t reflect.Type, f planned) {
	switch {
	case pack.IsTable(t):
		p.tables = append(p.tables, f.at)
	case isLog(t):
		p.logs = append(p.logs, f.at)
	case t.Kind() == reflect.Struct && !marshalsItself(t):
		for field := range t.Fields() {
			exported := field.IsExported() || (field.Anonymous && field.Type.Kind() == reflect.Struct)
			p.add(field.Type, planned{
				path: f.path + "." + field.Name, at: f.at.then(field.Index[0]),
				small: f.small || pack.TagOf(field).Small, stored: f.stored && exported && field.Tag.Get("codec") != "-",
			})
		}
	case isFlat(t):
		if t.Size() > maxArrayBytes && !f.small {
			p.noteCostly(t, f)
		}
	case t.Kind() == reflect.Array && !marshalsItself(t) && !f.small && f.stored && isLog(t.Elem()):
		for i := range t.Len() {
			p.logs = append(p.logs, f.at.then(i))
		}
	case !f.stored:
		p.impossible = cmp.Or(p.impossible, fmt.Errorf("%s is a %v that is not stored, so it can't be rolled back: "+
			"declare an index with typed.Index, or make it a typed.Map with the tag `codec:\"-\"`, and keep anything else outside the state", f.path, t))
	default:
		c, err := newCopier(t, f.path, map[reflect.Type]*copier{})
		if err == nil && p.rebuilds && c.remarshals {
			err = fmt.Errorf("%s has a type with MarshalBinary, so the copy that is made before each command "+
				"would lose whatever typed.Rebuild has derived in it: keep it as a value of a typed.Map", f.path)
		}
		p.impossible = cmp.Or(p.impossible, err)
		p.small = append(p.small, &smallField{f.path, f.at, c})
		if !f.small {
			p.noteCostly(t, f)
		}
	}
}

func (p *rollbackPlan) noteCostly(t reflect.Type, f planned) {
	instead := "keep it as a value of a typed.Map"
	switch k := t.Kind(); {
	case k == reflect.Pointer && !marshalsItself(t):
		instead = fmt.Sprintf("use the %v itself", t.Elem())
	case !p.allowsMaps:
		instead = "keep it in a typed.Map, for which the state must give up its own codec or snapshots"
	case marshalsItself(t):
	case k == reflect.Map:
		instead = fmt.Sprintf("use a typed.Map[%v, %v], which is stored in the same way", t.Key(), t.Elem())
		if key := reflect.Zero(t.Key()); key.Kind() != reflect.String && !key.CanInt() && !key.CanUint() {
			instead = "use a typed.Map, whose keys may be strings, integers, times, or structs of those"
		}
	case k == reflect.Slice || k == reflect.Array:
		instead = fmt.Sprintf("use a typed.Map[uint64, %v] with a number as the key, which keeps the order", t.Elem())
	}
	if len(f.at) > 0 {
		instead += ", or tag the field `codec:\",small\"` if it stays small"
	}
	p.costly = cmp.Or(p.costly, fmt.Errorf("%s is a %v, which would have to be copied before each command: %s",
		f.path, t, instead))
}

// isFlat reports whether the values of a type refer to no memory that a command can change, so that an assignment is a
// deep copy.
func isFlat(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return t.Len() == 0 || isFlat(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if !isFlat(f.Type) {
				return false
			}
		}
		return true
	case reflect.Pointer:
		return t == reflect.TypeFor[*time.Location]()
	case reflect.Slice, reflect.Map, reflect.Interface, reflect.Func, reflect.Chan, reflect.UnsafePointer:
		return false
	}
	return true
}
