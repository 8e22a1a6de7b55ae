package client

import (
	"bytes"
	"cmp"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// renameChecker detects JSON fields that the service has renamed, so that they no longer match the client's struct.
// encoding/json would silently leave such a field zero. The checker is a map that caches the fields of each struct
// type.
type renameChecker map[reflect.Type][]jsonField

// jsonField is a field of a struct, as package json sees it.
type jsonField struct {
	name string
	typ  reflect.Type
	// optional is true if encoding/json may omit the field, for example because it is tagged omitempty.
	optional bool
}

// checkEvent looks for renamed fields by comparing the value in a JSON-encoded event with the Go type t.
func (c renameChecker) checkEvent(t reflect.Type, data []byte) error {
	var event struct{ Value any }
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber() // a number may be too large for a float64
	if err := decoder.Decode(&event); err != nil {
		return err
	}
	return c.check(t, event.Value)
}

// check compares a decoded JSON value with the Go type t. It returns an error if any object has both an unknown field
// and a missing required field, which suggests that a field was renamed.
func (c renameChecker) check(t reflect.Type, value any) error {
	if p := reflect.PointerTo(t); p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[jsonv2.UnmarshalerFrom]()) {
		return nil
	}
	object, _ := value.(map[string]any)
	elements, _ := value.([]any)
	switch t.Kind() {
	case reflect.Pointer:
		return c.check(t.Elem(), value)
	case reflect.Struct:
		return c.checkStruct(t, object)
	case reflect.Map:
		elements = slices.Collect(maps.Values(object))
	case reflect.Slice, reflect.Array:
	default:
		return nil
	}
	for _, element := range elements {
		if err := c.check(t.Elem(), element); err != nil {
			return err
		}
	}
	return nil
}

func (c renameChecker) checkStruct(t reflect.Type, object map[string]any) error {
	fields, cached := c[t]
	if !cached {
		fields = jsonFields(t)
		c[t] = fields
	}
	var unknown []string
	present := make([]bool, len(fields))
	for name, value := range object {
		i := slices.IndexFunc(fields, func(f jsonField) bool { return f.name == name })
		if i < 0 {
			i = slices.IndexFunc(fields, func(f jsonField) bool { return strings.EqualFold(f.name, name) })
		}
		if i < 0 {
			unknown = append(unknown, name)
			continue
		}
		present[i] = true
		if err := c.check(fields[i].typ, value); err != nil {
			return err
		}
	}
	for i, f := range fields {
		if len(unknown) > 0 && !present[i] && !f.optional {
			return fmt.Errorf("it has the field %.100q, which %v lacks, and lacks the field %q; if the service has renamed that field, "+
				"rename it here too, and if the service may leave it out, tag it with omitzero", slices.Min(unknown), t, f.name)
		}
	}
	return nil
}

// jsonFields returns the fields of a struct, with those of its embedded structs. An outer field hides an inner one. A map with the
// tag option embed has no name in JSON, and is left out.
func jsonFields(t reflect.Type) (fields []jsonField) {
	seen := map[reflect.Type]bool{t: true}
	for queue := []jsonField{{typ: t}}; len(queue) > 0; queue = queue[1:] {
		outer := queue[0]
		for i := range outer.typ.NumField() {
			f := outer.typ.Field(i)
			tag, inner := f.Tag.Get("json"), f.Type
			options := strings.Split(tag, ",")
			if inner.Kind() == reflect.Pointer {
				inner = inner.Elem()
			}
			isTaggedEmbed := slices.Contains(options[1:], "embed")
			embedsStruct := (f.Anonymous || (isTaggedEmbed && f.IsExported())) && inner.Kind() == reflect.Struct
			name := cmp.Or(options[0], f.Name)
			switch {
			case tag == "-" || (!f.IsExported() && !embedsStruct):
			case embedsStruct && options[0] == "":
				// Visit each embedded struct once. If it is embedded by pointer, mark its fields as optional, because
				// JSON omits them when the pointer is nil.
				if !seen[inner] {
					seen[inner] = true
					queue = append(queue, jsonField{typ: inner, optional: outer.optional || inner != f.Type})
				}
			case isTaggedEmbed && options[0] == "":
			case !slices.ContainsFunc(fields, func(known jsonField) bool { return known.name == name }):
				omitted := slices.Contains(options[1:], "omitempty") || slices.Contains(options[1:], "omitzero")
				fields = append(fields, jsonField{name, f.Type, outer.optional || omitted})
			}
		}
	}
	return fields
}
