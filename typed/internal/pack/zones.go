package pack

import (
	"reflect"
	"time"
)

// A time.Time that is wrapped in another type is stored with its UTC offset, and is decoded into a fixed zone with that
// offset. Release 6 of this library used the machine's local zone if the offset matched, so AddDate followed the
// machine's daylight saving time. This file reproduces that behavior for groups that still have such members.

// SetLocalTimes sets the time zone of every value in *v whose type wraps a time.Time. If local is true, times whose UTC
// offset matches the local zone get that zone, as release 6 of this library decodes them. If local is false, times in
// the local zone get a fixed offset. Values in a typed.Map are skipped, because release 6 has no such type.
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
