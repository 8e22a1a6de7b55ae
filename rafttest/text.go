package rafttest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/fsm"
)

// text describes a value completely, with one line for each leaf, such as
//
//	.accounts["ann"].balance = 7
//
// Equal values have equal texts, whatever their addresses. Locks, functions and channels are left out, and so are
// empty maps and slices.
func text(v any) string {
	w := &textWriter{seen: map[reference]bool{}}
	w.value("", reflect.ValueOf(v))
	return strings.Join(w.lines, "\n")
}

// leaves flattens v into a map from field path, such as .accounts["ann"].balance, to formatted value. Empty elements,
// as in a set, are included. A typed.Log counts as one value.
func leaves(v any) map[string]string {
	w := &textWriter{seen: map[reference]bool{}, leaves: map[string]string{}}
	w.value("", reflect.ValueOf(v))
	return w.leaves
}

// changedPaths compares two values that are given as maps from field path to text, and returns the sorted paths that
// differ. Removed paths come last, because they are the least informative.
func changedPaths(before, after map[string]string) []string {
	var changed, removed []string
	for path, leaf := range after {
		if before[path] != leaf {
			changed = append(changed, path)
		}
	}
	for path := range before {
		if _, kept := after[path]; !kept {
			removed = append(removed, path)
		}
	}
	slices.Sort(changed)
	slices.Sort(removed)
	return append(changed, removed...)
}

// plainError is the type behind [errors.New], which most state machines use to reject a command.
var plainError = reflect.TypeOf(errors.New("")).Elem()

type textWriter struct {
	lines []string
	// seen contains the pointers, maps and slices that are currently being traversed. It is used to detect cycles.
	seen map[reference]bool
	// leaves, if not nil, collects the output as a map from field path to formatted value.
	leaves map[string]string
}

// reference identifies a pointer, map or slice.
type reference struct {
	typ     reflect.Type
	address uintptr
}

func (w *textWriter) add(path string, v any) {
	if w.leaves != nil {
		w.leaves[path] = fmt.Sprint(v)
	}
	if path != "" {
		path += " = "
	}
	w.lines = append(w.lines, path+fmt.Sprint(v))
}

// element formats one value of a map or list. In w.leaves, an empty value such as struct{} is recorded as "present", so
// that its key is not lost.
func (w *textWriter) element(path string, v reflect.Value) {
	lines := len(w.lines)
	w.value(path, v)
	if w.leaves != nil && len(w.lines) == lines && lines <= maxLines {
		w.add(path, "present")
	}
}

// maxLines limits the number of lines when a value is formatted. The rest of the value is omitted.
const maxLines = 100_000

// maxArrayBytes is the size above which an array is left out. Such an array is no value, but the type through which a
// database such as bbolt points to its memory map.
const maxArrayBytes = 1 << 27

func (w *textWriter) value(path string, v reflect.Value) {
	// Turn a memory fault into a recoverable panic. A field may point into a database's memory-mapped file, and reading
	// beyond the end of that file would otherwise crash the test.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			if _, fault := p.(interface{ Addr() uintptr }); !fault {
				panic(p)
			}
			w.add(path, "unreadable")
		}
	}()
	if len(w.lines) > maxLines {
		return
	}
	if k := v.Kind(); k == reflect.Pointer || k == reflect.Map || k == reflect.Slice {
		ref := reference{v.Type(), v.Pointer()}
		if w.seen[ref] {
			return
		}
		w.seen[ref] = true
		defer delete(w.seen, ref)
	}
	switch v.Kind() {
	case reflect.Invalid:
		w.add(path, "nil")
	case reflect.Func, reflect.Chan, reflect.UnsafePointer:
	case reflect.String:
		w.add(path, fmt.Sprintf("%q", v.String()))
	case reflect.Interface, reflect.Pointer:
		w.value(path, v.Elem())
	case reflect.Struct:
		w.fields(path, v)
	case reflect.Map:
		w.entries(path, v)
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Array && v.Type().Size() > maxArrayBytes {
			return
		}
		if v.Type().Elem().Kind() == reflect.Uint8 && v.Len() > 0 {
			w.add(path, fmt.Sprintf("%q", bytesOf(v)))
			return
		}
		for i := range v.Len() {
			w.element(fmt.Sprintf("%s[%d]", path, i), v.Index(i))
		}
	default:
		w.add(path, v)
	}
}

func (w *textWriter) fields(path string, v reflect.Value) {
	switch v.Type().PkgPath() {
	case "sync", "context", "testing", "log/slog", "github.com/jraft-go/jraft/node":
		// Skip locks, contexts, loggers and the like, which are not part of the replicated state.
		return
	}
	if v.CanInterface() {
		if t, ok := v.Interface().(time.Time); ok {
			w.add(path, t.UTC().Format(time.RFC3339Nano))
			return
		}
	}
	if v.Type().PkgPath() == typedPackage && strings.HasPrefix(v.Type().Name(), "Map[") {
		w.orderedEntries(path, v)
		return
	}
	if w.leaves != nil && v.Type().PkgPath() == typedPackage && strings.HasPrefix(v.Type().Name(), "Log[") {
		w.add(path, "the cursor "+pointerTo(v).MethodByName("End").Call(nil)[0].String())
		return
	}
	if v.Type() == plainError {
		w.add(path, fmt.Sprintf("error %q", v.Field(0).String()))
		return
	}
	for i := range v.NumField() {
		if v.Field(i).Type() != reflect.TypeFor[*time.Location]() {
			w.value(path+"."+v.Type().Field(i).Name, v.Field(i))
		}
	}
}

// entries formats the entries of a Go map. It sorts them by their formatted keys, so that the output is deterministic.
func (w *textWriter) entries(path string, v reflect.Value) {
	type entry struct {
		key   string
		value reflect.Value
	}
	var all []entry
	for i := v.MapRange(); i.Next(); {
		key := &textWriter{seen: w.seen}
		key.value("", i.Key())
		all = append(all, entry{strings.Join(key.lines, " "), i.Value()})
	}
	slices.SortFunc(all, func(a, b entry) int { return strings.Compare(a.key, b.key) })
	for _, e := range all {
		w.element(path+"["+e.key+"]", e.value)
	}
}

const typedPackage = "github.com/jraft-go/jraft/typed"

// orderedEntries formats the keys and values of a typed.Map. It avoids the Map's internal fields, which differ between
// equal Maps that were written in a different order.
func (w *textWriter) orderedEntries(path string, v reflect.Value) {
	for key, value := range pointerTo(v).MethodByName("All").Call(nil)[0].Seq2() {
		w.element(path+"["+keyText(key.Interface())+"]", value)
	}
}

// keyText formats the key of a typed.Map on one line.
func keyText(key any) string { return strings.ReplaceAll(text(key), "\n", " ") }

// pointerTo returns a pointer to a value or to its copy, so that its methods can be called.
func pointerTo(v reflect.Value) reflect.Value {
	p := reflect.New(v.Type())
	switch {
	// Use reflect.NewAt instead of v.Addr alone, which would not allow method calls if v is an unexported field.
	case v.CanAddr():
		p = reflect.NewAt(v.Type(), v.Addr().UnsafePointer())
	case v.CanInterface():
		p.Elem().Set(v)
	}
	return p
}

func bytesOf(v reflect.Value) []byte {
	b := make([]byte, v.Len())
	for i := range b {
		b[i] = byte(v.Index(i).Uint())
	}
	return b
}

// brief shortens s to a single line of about 100 bytes, for use in a failure message.
func brief(s string) string {
	const most = 100
	s = strings.ReplaceAll(s, "\n", ", ")
	if len(s) > most {
		return s[:most] + "..."
	}
	if s == "" {
		return "nothing"
	}
	return s
}

// difference returns excerpts of two texts around the first byte in which they differ.
func difference(a, b string) string {
	at := 0
	for at < len(a) && at < len(b) && a[at] == b[at] {
		at++
	}
	from := max(strings.LastIndexByte(a[:at], '\n')+1, at-40)
	part := func(s string) string { return fmt.Sprintf("%q", s[from:min(len(s), at+20)]) }
	return part(a) + " and " + part(b)
}

// changed returns the path of the first field in which two state machines differ, and that field's value in each. The
// path is empty if they don't differ.
func changed(a, b fsm.StateMachine) (path, inA, inB string) {
	before, after := parts(text(fieldsOf(a))), parts(text(fieldsOf(b)))
	for path := range after {
		if _, known := before[path]; !known {
			before[path] = "missing"
		}
	}
	for _, path := range slices.Sorted(maps.Keys(before)) {
		if now := cmp.Or(after[path], "missing"); now != before[path] {
			return cmp.Or(path, "the state"), brief(before[path]), brief(now)
		}
	}
	return "", "", ""
}

// fieldDifference describes the first field in which two state machines differ, with both values. It returns "" if they
// don't differ.
func fieldDifference(a, b fsm.StateMachine) string {
	if path, inA, inB := changed(a, b); path != "" {
		return fmt.Sprintf("%s is %s or %s", path, inA, inB)
	}
	return ""
}

// parts parses lines of the form "path = value" into a map.
func parts(text string) map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(text) {
		path, value, _ := strings.Cut(strings.TrimSpace(line), " = ")
		all[path] = value
	}
	return all
}
