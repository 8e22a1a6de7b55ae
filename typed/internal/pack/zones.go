package pack

import (
	"reflect"
	"time"
)

// A time that is wrapped in another type is stored with its offset, and is decoded with only that offset. Release
// 8c3307c8 decoded it in the machine's local zone, if that had the same offset, so AddDate followed the machine's
// daylight saving time.

// SetLocalTimes converts the wrapped times in *v. If local is true, they get the zones that release 8c3307c8 would
// decode; otherwise they get fixed offsets again. It skips tables, which that release does not have.
func (t *Type) SetLocalTimes(v any, local bool) {
	if t.wrapsTimes {
		(&zoner{local: local}).value(t, reflect.ValueOf(v).Elem())
	}
}

type zoner struct {
	local  bool
	depth  int
	cyclic bool // the value contains itself, so it can never be stored
}

func (z *zoner) value(t *Type, v reflect.Value) {
	if z.cyclic = z.cyclic || z.depth > 2*maxLastingDepth; z.cyclic || t.inert {
		return
	}
	z.depth++
	defer func() { z.depth-- }()
	switch t.form {
	case formBinary:
		if t.own.wrapsTime {
			z.time(timeIn(v))
		}
	case formPointer:
		if !v.IsNil() {
			z.value(t.elem, v.Elem())
		}
	case formList:
		for i := 0; i < v.Len() && !t.elem.inert; i++ {
			z.value(t.elem, v.Index(i))
		}
	case formMap:
		elem := reflect.New(v.Type().Elem()).Elem()
		for i := v.MapRange(); !t.elem.inert && i.Next(); {
			elem.SetIterValue(i)
			z.value(t.elem, elem)
			v.SetMapIndex(i.Key(), elem)
		}
	case formStruct:
		for _, f := range t.fields {
			z.value(f.typ, v.FieldByIndex(f.index))
		}
	}
}

func (z *zoner) time(t *time.Time) {
	_, offset := t.Zone()
	_, here := t.Local().Zone()
	switch zone := t.Location(); {
	case !z.local && zone == time.Local:
		fixZone(t)
	case z.local && offset == here && (zone == noOffset || zone.String() == ""):
		*t = t.Local()
	}
}
