package pack

import (
	"reflect"
	"time"
)

// losesZone reports whether calendar arithmetic on t could differ after encoding and decoding. keepsOffset says whether
// the encoding preserves at least the UTC offset. The local zone of a machine that runs in UTC loses nothing.
func losesZone(t *time.Time, keepsOffset bool) bool {
	if t.Location() == time.UTC {
		return false
	}
	_, offset := t.Zone()
	start, end := t.ZoneBounds()
	// On older systems, even UTC begins with a transition, billions of years before the zero time.
	return start.After(time.Time{}) || !end.IsZero() || (offset != 0 && !keepsOffset)
}

// NewZonedTime returns the path to a time in *v whose zone would not survive encoding, or "" if there is none. It ignores
// the times that *before has too. For localTimes, see [Type.SetLocalTimes].
func (t *Type) NewZonedTime(v, before any, localTimes bool) string {
	if !t.hasTimes {
		return ""
	}
	search := zoneSearch{foreign: t.rules.Foreign, localTimes: localTimes}
	var old map[time.Time]bool
	path, found := search.find(t, reflect.ValueOf(v).Elem(), 0, func(zoned time.Time) bool {
		if old == nil {
			old = map[time.Time]bool{}
			search.find(t, reflect.ValueOf(before).Elem(), 0, func(zoned time.Time) bool {
				old[zoned] = true
				return false
			})
		}
		return !old[zoned]
	})
	if !found {
		return ""
	}
	return t.name + path
}

// zoneSearch finds the times whose zone would not survive encoding. It skips a typed.Map, which stores encoded values.
type zoneSearch struct{ foreign, localTimes bool }

// find returns the path below v to the first such time that accept returns true for.
func (s zoneSearch) find(t *Type, v reflect.Value, depth int, accept func(time.Time) bool) (path string, found bool) {
	if t.inert || depth > 2*maxLastingDepth {
		return "", false
	}
	switch t.form {
	case formTime:
		return "", s.isLost(timeIn(v), s.foreign) && accept(*timeIn(v))
	case formBinary:
		return "", t.own.wrapsTime && s.isLost(timeIn(v), true) && accept(*timeIn(v))
	case formPointer:
		if !v.IsNil() {
			return s.find(t.elem, v.Elem(), depth+1, accept)
		}
	case formList:
		for i := 0; i < v.Len() && !t.elem.inert; i++ {
			if path, found = s.find(t.elem, v.Index(i), depth+1, accept); found {
				return "[]" + path, true
			}
		}
	case formMap:
		elem := reflect.New(v.Type().Elem()).Elem()
		for i := v.MapRange(); !t.elem.inert && i.Next(); {
			elem.SetIterValue(i)
			if path, found = s.find(t.elem, elem, depth+1, accept); found {
				return "[]" + path, true
			}
		}
	case formStruct:
		for i := range t.fields {
			f := &t.fields[i]
			if path, found = s.find(f.typ, v.FieldByIndex(f.index), depth+1, accept); found {
				return "." + f.goName + path, true
			}
		}
	}
	return "", false
}

// isLost is like losesZone, but spares the machine's own zone where decoding restores that zone from the offset.
func (s zoneSearch) isLost(t *time.Time, keepsOffset bool) bool {
	restoresLocal := keepsOffset && (s.foreign || s.localTimes)
	return (!restoresLocal || t.Location() != time.Local) && losesZone(t, keepsOffset)
}
