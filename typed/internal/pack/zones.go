package pack

import (
	"reflect"
	"time"
)

// This file keeps time zones consistent with members that still run release 6 of this library. It concerns types that
// wrap a time.Time, which are stored with their UTC offset. The current release decodes them into a fixed zone. Release
// 6 uses the machine's local zone if the offset matches, so AddDate can give different results around daylight saving
// changes.

// SetLocalTimes adjusts the zone of every value in *v whose type wraps a time.Time, for compatibility with release 6 of
// this library.
//
// With local=true, it imitates that release: a time whose UTC offset matches the machine's zone is moved into that
// zone. With local=false, such times get a fixed offset again. Values in a typed.Map are skipped, because release 6 has
// no typed.Map.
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
