package typed

import (
	"fmt"
	"reflect"
	"strconv"

	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// TypedSchema implements bridge.Probe.
func (m describer) TypedSchema() map[string]string {
	app := m.app
	l := listing{values: map[string]string{}, ownCodec: app.codec != nil}
	l.values["version"] = fmt.Sprint(app.highestVersion())
	l.values["codec"] = codecText(app.codec)
	l.values["snapshots"] = "typed"
	if app.state.SavesItself() {
		l.values["snapshots"] = "own"
	}
	// Write no "atomic" entry when the option is off, so that users' golden files from before the option existed still
	// match.
	if app.atomic {
		l.values["atomic"] = "yes"
	}
	l.addType("state", app.state.GoType())
	for _, o := range app.state.Orderings() {
		l.values[o.Name] = o.Definition
		if o.Unique {
			l.values[o.Name] = "unique, " + o.Definition
		}
	}
	for _, f := range app.feeds {
		l.addType("state."+strconv.Quote("the events of "+f.name), f.eventType)
	}
	for kind, methods := range map[string]map[string]*method{
		"command": app.commands, "query": app.queries,
	} {
		for name, method := range methods {
			path := kind + " " + statetype.QuoteUnlessPlain(name)
			l.values[path] = fmt.Sprint("since ", method.since)
			l.addType(path+" argument", method.args.GoType)
			l.addType(path+" result", method.results.GoType)
			for text := range method.errors {
				l.values["error "+strconv.Quote(text)] = "declared"
			}
		}
	}
	return l.values
}

// codecText describes the application's codec for rafttest.Schema. A custom codec has no name, so it is identified by
// the bytes that it produces for a fixed sample value.
func codecText(own *wire.Codec) (text string) {
	if own == nil {
		return "MessagePack"
	}
	// Ignore a panic: a custom codec may accept only certain types, and not the sample struct below.
	defer func() { _ = recover() }()
	text = "own"
	if sample, err := own.Marshal(&struct{ A uint8 }{1}); err == nil {
		text = fmt.Sprintf("own, which writes {A 1} as %q", sample)
	}
	return text
}

// listing collects the textual descriptions of an application's types that [describer.TypedSchema] returns.
type listing struct {
	values   map[string]string
	ownCodec bool
}

// addType describes t and its fields in l, with path as the key. It skips types that can't be encoded. Only a state
// with a custom Snapshot method may have those.
func (l listing) addType(path string, t reflect.Type) {
	if compiled, err := pack.Compile(t, pack.Rules{Foreign: l.ownCodec, Tables: true}); err == nil {
		l.values[path] = l.typeText(path, compiled.Shape(t))
	}
}

// typeText formats s in Go-like syntax, such as "[]uint64". It also adds an entry to l for each struct field in s, with
// the key path + "." + the field's name.
func (l listing) typeText(path string, s *pack.Shape) string {
	length := ""
	if s.Array {
		length = strconv.Itoa(s.Len)
	}
	switch s.Kind {
	case pack.KindInt, pack.KindUint, pack.KindFloat:
		return fmt.Sprint(string(s.Kind), s.Bits)
	case pack.KindBytes:
		return "[" + length + "]byte"
	case pack.KindList:
		return "[" + length + "]" + l.typeText(path, s.Elem)
	case pack.KindPointer:
		return "*" + l.typeText(path, s.Elem)
	case pack.KindMap:
		return "map[" + l.typeText(path+".(key)", s.Key) + "]" + l.typeText(path, s.Elem)
	case pack.KindOwn:
		return s.Name
	case pack.KindRecursive:
		return fmt.Sprintf("recursive(%d)", s.Up)
	case pack.KindStruct:
		for _, f := range s.Fields {
			at := path + "." + statetype.QuoteUnlessPlain(f.Name)
			l.values[at] = l.typeText(at, f.Shape)
			if l.ownCodec && f.Tag != "" {
				// Include the struct tag, because a custom codec may take the field's stored name from it.
				l.values[at] += " " + strconv.Quote(string(f.Tag))
			}
			if f.Shape.Always {
				l.values[at] += "!"
			}
		}
	}
	return string(s.Kind)
}
