package schema

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file fits the schema of a large program into the configuration, and reports what the gate can't check.

const (
	// maxSchemaBytes is the limit of the Raft core, which leaves room for three releases in a configuration.
	maxSchemaBytes = 16_000
	// maxShortBytes limits the short form. Stored checkpoints may name that form by its hash, so the limit must not change.
	maxShortBytes = 6000
)

func newOutline(types []pack.Named) *pack.Outline {
	o := pack.NewOutline(types)
	o.SetNumber(levelName, uint64(ownLevel))
	return o
}

// encodeOwn sets this program's schema. types begins with the events' types and the state's type.
//
// The short form omits types until it fits: first those of the events, then that of the state, and then all. If the
// complete schema is too large too, the program publishes the short form with a sketch of all its types.
func (all *Catalog) encodeOwn(flags byte, types []pack.Named) {
	encode := func(o *pack.Outline) string { return string(o.Append([]byte{formatVersion, flags})) }
	full := newOutline(types)
	all.own = &schema{data: encode(full), flags: flags, outline: full}

	short, feeds := full, len(all.program.Feeds)
	all.short = all.own.data
	for _, omitted := range []int{feeds, feeds + 1, len(types)} {
		if len(all.short) <= maxShortBytes {
			break
		}
		for i := range omitted {
			types[i].Type = nil
		}
		short = newOutline(types)
		all.short = encode(short)
	}
	if len(all.own.data) <= maxSchemaBytes {
		return
	}
	short.AddSketch(full)
	short.AddDigests(full, maxSchemaBytes-len(encode(short)))
	all.own.data, all.sketched = encode(short), true
	if len(all.own.data) > maxSchemaBytes {
		all.own.data, all.sketched = all.short, false
		all.oversized = fmt.Errorf("%s, because the program has too many commands, feeds and indexes; the limit is about "+
			"1,200, and an index counts twice. A new field can stop the members that lack it, so use it only in commands "+
			"with typed.Since", unguarded)
	}
}

const unguarded = "members can't check each other's types in an upgrade"

// errUnknownType rejects a value that can't be checked against another program's type; see [schema.unknown].
var errUnknownType = errors.New("its type may have changed, and the two releases differ in too many fields to check that")

// Short returns this program's schema in a form for groups whose messages are too small for the whole one. It may omit types.
func (all *Catalog) Short() string { return all.short }

// Sketch returns this program's schema if only similar programs can read all of it, and otherwise "".
func (all *Catalog) Sketch() string {
	if !all.sketched {
		return ""
	}
	return all.own.data
}

// CheckGuard returns an error if the members can't check each other's types in an upgrade. That happens if this program's
// schema is too large to publish, or if it differs from one of the other members' schemas in more fields than a sketch can hold.
func (all *Catalog) CheckGuard(others []raft.Schema) error {
	isPartial := func(noted raft.Schema) bool {
		s := all.find(noted.Data)
		return s != nil && s.unknown != nil
	}
	if slices.ContainsFunc(others, isPartial) {
		return fmt.Errorf("%s, because two releases of this large program differ in more than %d fields; those of a "+
			"renamed type count twice. Until the upgrade ends, commands and snapshots whose types have changed may be "+
			"refused. Finish it soon, or upgrade in smaller steps", unguarded, pack.SketchEdits)
	}
	return all.oversized
}
