// Package dump streams any Go value as JSON, so that an operator can see all the data that is stored.
//
// Ordinary values look the same as with encoding/json, and so match the responses of a typical HTTP API. That package
// is unsuitable here, because it buffers the whole output, hides fields, alters invalid UTF-8, and fails on NaN and on
// some map keys. docs/internals/TYPED.md lists the differences.
package dump

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// Options configure the output of [Write].
type Options struct {
	// Lines adds line breaks to the output: before each entry of a typed.Map, and before each element in the two
	// outermost levels of nesting.
	Lines bool
	// Replace, if set, is called with a pointer to each struct. It returns a pointer to a substitute to print, or nil.
	Replace func(pointer any) any
}

// List is an iterator over pointers to values. [Write] streams the values as a JSON array, without holding them all in
// memory.
type List func(yield func(pointer any) bool)

const (
	// maxDepth is the deepest nesting that package encoding/json reads.
	maxDepth = 10_000
	// lineDepth is the deepest nesting level at which each element starts a new line. Level 1 has the state's fields,
	// and level 2 the elements of those fields.
	lineDepth = 2
	// shownAbove is printed in place of a pointer, map or slice that was already visited, as in a cycle.
	shownAbove = `"(shown above)"`
)

var errDepth = errors.New("the value is nested too deeply for JSON: give its type a method MarshalJSON")

// Write writes the value that pointer points to. It calls the methods MarshalJSON and MarshalText, and survives their
// panics.
func Write(w io.Writer, pointer any, o Options) (err error) {
	p := &printer{Options: o, out: bufio.NewWriter(w), fields: map[reflect.Type][]field{}}
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("a value can't be read: %v", cause)
		}
	}()
	p.value(reflect.ValueOf(pointer).Elem())
	return cmp.Or(p.err, p.out.Flush())
}

// printer writes Go values as JSON. Every reflect.Value that is passed to its methods must be addressable.
type printer struct {
	Options
	out    *bufio.Writer
	err    error
	depth  int
	fields map[reflect.Type][]field

	// seen holds the references on the path to the current value, to detect cycles.
	seen map[reference]bool
	// private is true inside an unexported field, where each pointer, map or slice is printed only once. Such fields
	// often have many paths to the same object, which could make the output grow exponentially.
	private bool
}

// reference identifies a pointer, a map or a slice, so that the printer can detect cycles.
type reference struct {
	address unsafe.Pointer
	typ     reflect.Type
	length  int
}

func (p *printer) write(text string) {
	if p.err == nil {
		_, p.err = p.out.WriteString(text)
	}
}

func (p *printer) value(v reflect.Value) {
	if p.err != nil || p.special(v) {
		return
	}
	switch k := v.Kind(); {
	case k == reflect.Bool:
		p.write(strconv.FormatBool(v.Bool()))
	case v.CanInt():
		p.write(strconv.FormatInt(v.Int(), 10))
	case v.CanUint():
		p.write(strconv.FormatUint(v.Uint(), 10))
	case v.CanFloat():
		p.float(v)
	case v.CanComplex():
		p.write(Quote(fmt.Sprint(v.Complex())))
	case k == reflect.String:
		p.write(Quote(v.String()))
	case k == reflect.Struct:
		p.structure(v)
	case k == reflect.Array:
		p.list(v)
	case isOpaque(v.Type()) || v.IsNil():
		p.write("null")
	case k == reflect.Interface:
		p.value(addressable(v.Elem()))
	case k == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8 && !marshals(v.Type().Elem()):
		p.write(`"` + base64.StdEncoding.EncodeToString(v.Bytes()) + `"`)
	default:
		p.follow(v)
	}
}

func addressable(v reflect.Value) reflect.Value {
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	return copied
}

// special writes v if its type needs special treatment, such as a typed.Map, a time, or a type with MarshalJSON. It
// reports whether it has written v.
func (p *printer) special(v reflect.Value) bool {
	t := v.Type()
	if t.PkgPath() == "" && t.Kind() != reflect.Struct {
		// Built-in and unnamed types, such as int or []string, have no marshaling methods. Only an unnamed struct can
		// have them, through embedding.
		return false
	}
	if t.Kind() == reflect.Struct && p.Replace != nil {
		if other := p.Replace(v.Addr().Interface()); other != nil {
			p.value(reflect.ValueOf(other).Elem())
			return true
		}
	}
	if t == reflect.TypeFor[List]() {
		p.nest("[", "]", true, func(next func()) {
			for element := range v.Interface().(List) {
				next()
				if !p.detached(reflect.ValueOf(element).Elem()) {
					return
				}
			}
		})
		return true
	}
	if pack.IsTable(t) {
		p.table(v)
		return true
	}
	text, ok := marshal(v)
	// Format a time directly if it could not be marshaled, as happens for years after 9999.
	if !ok && t.Kind() == reflect.Struct && t.ConvertibleTo(timeType) {
		text, ok = Quote(v.Convert(timeType).Interface().(time.Time).Format(time.RFC3339Nano)), true
	}
	p.write(text)
	return ok
}

var timeType = reflect.TypeFor[time.Time]()

// marshals reports whether to print type t with its MarshalJSON or MarshalText method. Plain structs are printed field
// by field instead, as snapshots store them. Their method might omit fields, or buffer a huge typed.Map in memory.
func marshals(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	if !pointer.Implements(reflect.TypeFor[json.Marshaler]()) &&
		!pointer.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
		return false
	}
	if t.Kind() != reflect.Struct || pointer.Implements(reflect.TypeFor[encoding.BinaryMarshaler]()) {
		return true
	}
	for f := range t.Fields() {
		if !f.IsExported() && !f.Anonymous && !isSkipped(f) {
			return true
		}
	}
	return false
}

// marshal returns the JSON that the value's own methods give, unless they fail.
func marshal(v reflect.Value) (text string, ok bool) {
	if !marshals(v.Type()) {
		return "", false
	}
	defer func() { _ = recover() }()
	if m, isJSON := v.Addr().Interface().(json.Marshaler); isJSON {
		var compact bytes.Buffer
		if b, err := m.MarshalJSON(); err != nil || !utf8.Valid(b) || json.Compact(&compact, b) != nil {
			return "", false
		}
		return escapeUnprintable(compact.String()), true
	}
	b, err := v.Addr().Interface().(encoding.TextMarshaler).MarshalText()
	if err != nil {
		return "", false
	}
	return Quote(string(b)), true
}

func (p *printer) float(v reflect.Value) {
	var number any = v.Float()
	if f := v.Float(); math.IsNaN(f) || math.IsInf(f, 0) {
		number = fmt.Sprint(f)
	} else if v.Kind() == reflect.Float32 {
		number = float32(f)
	}
	b, _ := json.Marshal(number) // finite numbers and strings can't fail
	p.write(string(b))
}

// follow writes what a pointer, a map or a slice refers to.
func (p *printer) follow(v reflect.Value) {
	r, isEmpty := reference{address: v.UnsafePointer(), typ: v.Type()}, false
	if v.Kind() == reflect.Pointer {
		isEmpty = v.Type().Elem().Size() == 0
	} else {
		r.length = v.Len()
		isEmpty = r.length == 0
	}
	// Print a placeholder for a reference that was already visited. Empty values are exempt, because unrelated ones can
	// have the same address.
	if p.seen[r] && !isEmpty {
		p.write(shownAbove)
		return
	}
	if p.seen == nil {
		p.seen = map[reference]bool{}
	}
	p.seen[r] = true
	switch v.Kind() {
	case reflect.Pointer:
		p.value(v.Elem())
	case reflect.Map:
		p.goMap(v)
	default:
		p.list(v)
	}
	if !p.private {
		delete(p.seen, r)
	}
}

// detached prints a temporary value, such as a decoded entry of a typed.Map. It uses a separate set of visited
// pointers, so that the value can be garbage collected afterwards. It returns false once the printer has failed.
func (p *printer) detached(v reflect.Value) bool {
	seen, lines := p.seen, p.Lines
	p.seen, p.Lines = nil, false
	p.value(v)
	p.seen, p.Lines = seen, lines
	return p.err == nil
}

// nest writes a JSON array or object between the given brackets. The callback writes the content, and must call next()
// before each element to get the separators.
func (p *printer) nest(open, end string, isLarge bool, elements func(next func())) {
	p.depth++
	if p.depth > maxDepth {
		p.err = cmp.Or(p.err, errDepth)
	}
	first, lines := true, p.Lines && (isLarge || p.depth <= lineDepth)
	p.write(open)
	elements(func() {
		if !first {
			p.write(",")
		}
		first = false
		if lines {
			p.write("\n")
		}
	})
	if lines && !first {
		p.write("\n")
	}
	p.write(end)
	p.depth--
}

func (p *printer) list(v reflect.Value) {
	p.nest("[", "]", false, func(next func()) {
		for i := 0; i < v.Len() && p.err == nil; i++ {
			next()
			p.value(v.Index(i))
		}
	})
}

// table writes a typed.Map, and decodes one entry at a time.
func (p *printer) table(v reflect.Value) {
	types := v.Type().Field(0).Type.Elem()
	key, value := reflect.New(types.In(0)), reflect.New(types.Out(0))
	p.nest("{", "}", true, func(next func()) {
		pack.TableIn(v).Range(nil, pack.Range{}, key.Interface(), value.Interface(), func() bool {
			next()
			p.write(p.key(key.Elem()) + ":")
			return p.detached(value.Elem())
		})
	})
}

// entry is an entry of a Go map, with its key as a JSON string.
type entry struct {
	key   string
	value reflect.Value
}

func (p *printer) sortedEntries(v reflect.Value) []entry {
	entries := make([]entry, 0, v.Len())
	for key, value := range v.Seq2() {
		entries = append(entries, entry{p.key(addressable(key)), value})
	}
	slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(a.key, b.key) })
	return entries
}

func (p *printer) goMap(v reflect.Value) {
	entries := p.sortedEntries(v)
	p.nest("{", "}", false, func(next func()) {
		for i := 0; i < len(entries) && p.err == nil; i++ {
			next()
			p.write(entries[i].key + ":")
			p.value(addressable(entries[i].value))
		}
	})
}

// key formats a map key as a JSON string. Numbers, structs and the like are encoded as JSON and then quoted.
func (p *printer) key(v reflect.Value) string {
	if v.Kind() == reflect.String {
		return Quote(v.String())
	}
	text := p.text(v)
	if strings.HasPrefix(text, `"`) {
		return text
	}
	return Quote(text)
}

func (p *printer) text(v reflect.Value) string {
	var b strings.Builder
	inner := *p
	inner.out, inner.Lines = bufio.NewWriterSize(&b, 32), false
	inner.value(v)
	p.err = cmp.Or(inner.err, inner.out.Flush())
	return b.String()
}
