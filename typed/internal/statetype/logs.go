package statetype

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/typed/internal/eventlog"
)

// LogField locates a typed.Log in the state.
type LogField struct {
	// Path identifies the Log field, such as "Orders.Events". It uses the fields' encoded names instead of their Go
	// names, so it is the same in every release of the application.
	Path  string
	index []int
}

// In returns the Log in the given state.
func (f LogField) In(state any) *eventlog.Log { return logIn(Field(state, f.index)) }

// Logs returns the stored Logs of the state.
func (t *Type) Logs() []LogField { return logsOf(t.goType, LogField{}) }

// logsOf returns the locations of the exported typed.Log fields of t, including those in nested structs.
func logsOf(t reflect.Type, at LogField) (all []LogField) {
	if t.Kind() != reflect.Struct {
		return nil
	}
	if isLog(t) {
		return []LogField{at}
	}
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("codec"), ",")
		if !f.IsExported() || name == "-" {
			continue
		}
		inner := LogField{at.Path, slices.Concat(at.index, f.Index)}
		if !f.Anonymous || name != "" {
			inner.Path = strings.TrimPrefix(at.Path+"."+cmp.Or(name, f.Name), ".")
		}
		all = append(all, logsOf(f.Type, inner)...)
	}
	return all
}

// isLog reports whether t is a typed.Log.
func isLog(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() == 1 && t.Field(0).Type == reflect.TypeFor[eventlog.Log]()
}

// logIn returns the eventlog.Log inside v, which must be an addressable typed.Log.
func logIn(v reflect.Value) *eventlog.Log { return (*eventlog.Log)(v.Field(0).Addr().UnsafePointer()) }
