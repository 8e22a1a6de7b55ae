// Package schema decides what a member may do while the members of its group run different programs.
//
// Each member publishes a schema, which describes its commands and types, and the Raft core replicates the schemas in
// the configuration. A [Catalog] encodes and decodes them. A member's [Gate] derives a [Group] from each configuration,
// and keeps a command out of the log if some member could not apply it. The package has no access to the state.
package schema

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// Program describes the commands and types of the application that this process runs.
type Program struct {
	OwnCodec, Atomic bool
	State            *statetype.Type
	// Feeds has the name and the event type of each feed.
	Feeds    []pack.Named
	Commands map[string]Command
}

// Command describes a command of a [Program].
type Command struct {
	Since uint32
	Args  wire.Coder
}

// An encoded schema begins with its format's version, and a byte with these flags.
const (
	formatVersion   = 1
	flagOwnCodec    = 1 << 0
	flagOwnSnapshot = 1 << 1
)

// schema is a decoded [raft.Schema]. It describes the commands and types that a member's program can decode.
type schema struct {
	data string
	// flags says how the member encodes snapshots. It may contain flagOwnCodec and flagOwnSnapshot.
	flags byte
	// outline holds the types of the command arguments (keyed by command name), the state (keyed by ""), and the events
	// (keyed by eventsName).
	outline *pack.Outline
	// unknown is not nil if this program could not read the schema's sketch. It then names the types that outline omits,
	// and that may differ from this program's.
	unknown pack.NameSet
	// conflict is the result of [Catalog.conflictWith].
	conflict error
}

// atomicMark is a fake command name. A member adds it to its published list of commands to announce that it uses
// atomic commands. A header flag would not work, because members ignore a schema with an unknown flag.
const atomicMark = "\xc1atomic"

func (s *schema) isAtomic() bool { return s.outline.Has([]byte(atomicMark)) }

// idOf returns a hash of an encoded schema.
func idOf(data string) string {
	sum := wire.HashOf([]byte(data))
	return string(sum[:])
}

// Catalog holds this member's schema, and caches the schemas of other members. A schema describes the commands and
// types that a member can decode.
type Catalog struct {
	program Program
	// own is the schema of the program.
	own *schema
	// short is the result of [Catalog.Short].
	short string
	// sketched is true if own.data has only a sketch of some types. oversized is not nil if it has no room even for that.
	sketched  bool
	oversized error
	// orderings lists this program's indexes and compound keys.
	orderings []statetype.Ordering

	mu sync.Mutex
	// others caches the type descriptions (schemas) that other members have published. It maps the encoded form to the
	// decoded form, or to nil if decoding has failed.
	others map[string]*schema
}

// NewCatalog returns the catalog for a program. All state machines of that program share it.
func NewCatalog(p Program) *Catalog {
	all := &Catalog{program: p, orderings: p.State.Orderings()}
	var flags byte
	if p.OwnCodec {
		flags |= flagOwnCodec
	}
	if p.State.SavesItself() {
		flags |= flagOwnSnapshot
	}
	all.encodeOwn(flags, typesOf(p, all.orderings))
	return all
}

// Own returns the encoded schema of this program.
func (all *Catalog) Own() string { return all.own.data }

// Tries reports whether a leader with the given encoded schema tries each command before it appends it.
func (all *Catalog) Tries(data string) bool {
	s := all.find(data)
	return data != "" && (s == nil || s.isAtomic())
}

// controlTypes lists the library's built-in commands, which each member advertises along with the application's
// commands. No member reads them there, but they are a part of the stored format: configurations and checkpoints identify a
// program by the bytes of its schema, so without them an unchanged program would pass for another one.
var controlTypes = []pack.Named{{Name: wire.ReleaseName}, {Name: wire.TrimName}}

// typesOf returns the names and types that the schema of a program lists.
func typesOf(p Program, orderings []statetype.Ordering) []pack.Named {
	types := slices.SortedFunc(slices.Values(p.Feeds), func(a, b pack.Named) int { return cmp.Compare(a.Name, b.Name) })
	for i := range types {
		types[i].Name = string(eventsName(types[i].Name))
	}
	state := pack.Named{Type: p.State.Packed(), GoType: p.State.GoType()}
	types = append(append(types, state), controlTypes...)
	for _, name := range slices.Sorted(maps.Keys(p.Commands)) {
		c := p.Commands[name]
		types = append(types, pack.Named{Name: name, Type: c.Args.Packed, GoType: c.Args.GoType})
	}
	if p.Atomic {
		types = append(types, pack.Named{Name: atomicMark})
	}
	for _, o := range orderings {
		named, defined := orderingNames(o)
		types = append(types, pack.Named{Name: named}, pack.Named{Name: defined})
	}
	return types
}

// find decodes the schema in data, using a cache. It returns nil if the format is unknown, which means that a later
// release of this library has written it.
func (all *Catalog) find(data string) *schema {
	if data == all.own.data {
		return all.own
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	s, known := all.others[data]
	if known {
		return s
	}
	if len(data) > 2 && data[0] == formatVersion && data[1]&^(flagOwnCodec|flagOwnSnapshot) == 0 {
		if outline, err := pack.DecodeOutline([]byte(data[2:])); err == nil {
			outline, complete := outline.Expand(all.own.outline)
			s = &schema{data: data, flags: data[1], outline: outline}
			if !complete {
				s.unknown = outline.Unknown(all.own.outline)
			}
			s.conflict = all.conflictWith(s)
		}
	}
	const maxKnown = 16
	if all.others == nil || len(all.others) == maxKnown {
		all.others = map[string]*schema{}
	}
	all.others[data] = s
	return s
}
