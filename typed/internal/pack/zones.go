package pack

import (
	"reflect"
	"time"
)

// This file serves the replay of entries that release 6 of this library has stored. That release decoded a type that wraps
// time.Time into the machine's local zone, if the stored UTC offset matched. With a fixed zone, AddDate could give
// another result around daylight saving changes.

// SetLocalTimes sets the zone of each value in *v whose type wraps time.Time. With local=true, times that have the
// machine's UTC offset get its local zone. With local=false, they get a fixed zone again. A typed.Map is skipped,
// because the data of release 6 has none.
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
	z.cyclic = z.cyclic || z.depth > 2*maxLastingDepth
	if z.cyclic || t.inert {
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
