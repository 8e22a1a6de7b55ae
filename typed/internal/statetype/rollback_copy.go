package statetype

import (
	"bytes"
	"encoding"
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// copier deep-copies values of one type, so that a command's changes can be rolled back. It is used for state fields
// tagged `codec:",small"`. A nil *copier means that plain assignment suffices.
type copier struct {
	// elem copies the elements of a pointer, slice, array or map.
	elem   *copier
	fields []copiedField
	// marshals is true if values of this type are copied by calling MarshalBinary and then UnmarshalBinary.
	marshals bool
	// remarshals is set if the type, or any part of it, is copied by calling MarshalBinary and UnmarshalBinary.
	remarshals bool
	// recursive is true if the type is or contains a recursive type, such as a linked list.
	recursive bool
}

// mayFail reports whether some values of the type can't be copied.
func (c *copier) mayFail() bool { return c.remarshals || c.recursive }

// include merges the flags of part, the copier of a field or an element, into c. part may be nil.
func (c *copier) include(part *copier) {
	if part != nil {
		c.remarshals, c.recursive = c.remarshals || part.remarshals, c.recursive || part.recursive
	}
}

type copiedField struct {
	index  int
	copier *copier
}

type binaryMarshaler interface {
	encoding.BinaryMarshaler
	encoding.BinaryUnmarshaler
}

func marshalsItself(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[binaryMarshaler]())
}

// newCopier returns the copier for t, or an error if t can't be copied. The map holds the enclosing types, to detect
// recursion.
func newCopier(t reflect.Type, path string, open map[reflect.Type]*copier) (c *copier, err error) {
	if outer := open[t]; outer != nil {
		outer.recursive = true
		return outer, nil
	}
	c = &copier{}
	open[t] = c
	defer delete(open, t)
	switch k := t.Kind(); {
	case isLog(t) || pack.IsTable(t):
		return nil, fmt.Errorf("%s is a %v inside a field that would have to be copied before each command: "+
			"make it a field of the state, or of a struct that is one", path, t)
	case isFlat(t):
		return nil, nil
	case marshalsItself(t):
		c.marshals, c.remarshals = true, true
	case k == reflect.Struct:
		err = c.addFields(t, path, open)
	case k == reflect.Pointer || k == reflect.Slice || k == reflect.Array || k == reflect.Map:
		if k != reflect.Pointer {
			path += "[]"
		}
		c.elem, err = newCopier(t.Elem(), path, open)
		c.include(c.elem)
	default:
		err = fmt.Errorf("%s is a %v, which can't be copied for a rollback: keep it outside the state", path, t)
	}
	return c, err
}

func (c *copier) addFields(t reflect.Type, path string, open map[reflect.Type]*copier) error {
	for f := range t.Fields() {
		if isFlat(f.Type) {
			continue
		}
		embedded := f.Anonymous && f.Type.Kind() == reflect.Struct && !marshalsItself(f.Type)
		if (!f.IsExported() && !embedded) || f.Tag.Get("codec") == "-" {
			return fmt.Errorf("%s.%s is a %v that is unexported or not stored, so it can't be copied for a rollback: store it, "+
				"or make it a typed.Map in the state's own struct", path, f.Name, f.Type)
		}
		field, err := newCopier(f.Type, path+"."+f.Name, open)
		if err != nil {
			return err
		}
		c.fields = append(c.fields, copiedField{f.Index[0], field})
		c.include(field)
	}
	return nil
}

// copying is the progress of one deep copy.
type copying struct {
	depth int
	bytes uintptr
}

// maxCopyDepth limits the recursion of a deep copy, so that a cyclic value can't overflow the stack. The encoding of
// snapshots has the same limit.
const maxCopyDepth = 10_000

// detach turns v into a deep copy of itself, by replacing its pointers, slices and maps with copies. The memory that
// they referred to is not changed. v must be addressable. detach panics only for values that also can't be saved in a
// snapshot, such as cyclic ones.
func (c *copier) detach(at *copying, v reflect.Value) {
	if c == nil || v.IsZero() {
		return
	}
	at.depth++
	if at.depth > maxCopyDepth {
		panic(pack.Misuse(fmt.Sprintf("typed: a %v in the state contains itself, or is nested more than %d levels deep", v.Type(), maxCopyDepth)))
	}
	switch k := v.Kind(); {
	case c.marshals:
		at.bytes += remarshal(v)
	case k == reflect.Struct:
		for _, f := range c.fields {
			f.copier.detach(at, v.Field(f.index))
		}
	case k == reflect.Pointer:
		fresh := reflect.New(v.Type().Elem())
		fresh.Elem().Set(v.Elem())
		at.bytes += v.Type().Elem().Size()
		c.elem.detach(at, fresh.Elem())
		v.Set(fresh)
	case k == reflect.Map:
		c.detachMap(at, v)
	default:
		c.detachList(at, v)
	}
	at.depth--
}

func (c *copier) detachList(at *copying, v reflect.Value) {
	if v.Kind() == reflect.Slice {
		fresh := reflect.MakeSlice(v.Type(), v.Len(), v.Len()+1) // leave room, because many commands append one element
		reflect.Copy(fresh, v)
		at.bytes += uintptr(v.Len()) * v.Type().Elem().Size()
		v.Set(fresh)
	}
	for i := 0; c.elem != nil && i < v.Len(); i++ {
		c.elem.detach(at, v.Index(i))
	}
}

func (c *copier) detachMap(at *copying, v reflect.Value) {
	t := v.Type()
	fresh, key, elem := reflect.MakeMapWithSize(t, v.Len()), reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
	for entry := v.MapRange(); entry.Next(); {
		key.SetIterKey(entry)
		elem.SetIterValue(entry)
		c.elem.detach(at, elem)
		fresh.SetMapIndex(key, elem)
	}
	at.bytes += uintptr(v.Len()) * (t.Key().Size() + t.Elem().Size())
	v.Set(fresh)
}

// remarshal replaces v with a deep copy, made by calling MarshalBinary and UnmarshalBinary. It returns the size of the
// encoding.
func remarshal(v reflect.Value) uintptr {
	fresh := reflect.New(v.Type())
	b, err := v.Addr().Interface().(binaryMarshaler).MarshalBinary()
	if err == nil {
		err = fresh.Interface().(binaryMarshaler).UnmarshalBinary(bytes.Clone(b))
	}
	if err != nil {
		panic(fmt.Sprintf("typed: a %v in the state can't be marshaled and unmarshaled: %v", v.Type(), err))
	}
	v.Set(fresh.Elem())
	return uintptr(len(b))
}
