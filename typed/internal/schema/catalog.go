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

// maxSchemaBytes is the size limit that the Raft core imposes on a member's description of its types. That is enough
// for about a thousand fields.
const maxSchemaBytes = 6000

// schema is a decoded [raft.Schema]. It describes the commands and types that a member's program can decode.
type schema struct {
	data string
	// flags says how the member encodes snapshots. It may contain flagOwnCodec and flagOwnSnapshot.
	flags byte
	// outline holds the types of the command arguments (keyed by command name), the state (keyed by ""), and the events
	// (keyed by eventsName).
	outline *pack.Outline
}

// atomicMark is a fake command name. A member adds it to its published list of commands to announce that it uses
// typed.Atomic. A header flag would not work: release 7 of this library would ignore the whole list.
const atomicMark = "\xc1atomic"

func (s *schema) isAtomic() bool { return s.outline.Has([]byte(atomicMark)) }

// id is equal for two programs that have the same commands and types.
func (s *schema) id() string {
	sum := wire.HashOf([]byte(s.data))
	return string(sum[:])
}

// Catalog holds this member's schema, and caches the schemas of other members. A schema describes the commands and
// types that a member can decode.
type Catalog struct {
	program Program
	// own is the schema of the program.
	own *schema
	// orderings lists this program's indexes and compound keys.
	orderings []ordering

	mu sync.Mutex
	// others caches the type descriptions (schemas) that other members have published. It maps the encoded form to the
	// decoded form, or to nil if decoding has failed.
	others map[string]*schema
}

// NewCatalog returns the catalog for a program. All state machines of that program share it.
func NewCatalog(p Program) *Catalog {
	all := &Catalog{program: p}
	for _, o := range p.State.Orderings() {
		all.orderings = append(all.orderings, newOrdering(o))
	}
	all.own = newSchema(p, all.orderings)
	return all
}

// Own returns the encoded schema of this program.
func (all *Catalog) Own() string { return all.own.data }

// Tries reports whether a leader with the given encoded schema tries each command before it appends it.
func (all *Catalog) Tries(data string) bool {
	s := all.find(data)
	return data != "" && (s == nil || (s.isAtomic() && s.level() >= levelLeaderTrial))
}

// controlTypes lists the library's built-in commands, which each member advertises along with the application's
// commands.
var controlTypes = []pack.Named{{Name: wire.ReleaseName}, {Name: wire.TrimName}}

// newSchema returns the schema of an application. If the schema is too large, newSchema omits types until it fits:
// first the events' types, then the state's type, and then the arguments' types.
func newSchema(p Program, orderings []ordering) *schema {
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
		types = append(types, pack.Named{Name: string(o.named)}, pack.Named{Name: string(o.defined)})
	}
	s := &schema{}
	if p.OwnCodec {
		s.flags |= flagOwnCodec
	}
	if p.State.SavesItself() {
		s.flags |= flagOwnSnapshot
	}
	for _, unsaid := range []int{0, len(p.Feeds), len(p.Feeds) + 1, len(types)} {
		for i := range unsaid {
			types[i].Type = nil
		}
		s.outline = pack.NewOutline(types)
		s.outline.SetNumber(levelName, uint64(ownLevel))
		s.data = string(s.outline.Append([]byte{formatVersion, s.flags}))
		if len(s.data) <= maxSchemaBytes {
			break
		}
	}
	return s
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
			s = &schema{data, data[1], outline}
		}
	}
	const maxKnown = 16
	if all.others == nil || len(all.others) == maxKnown {
		all.others = map[string]*schema{}
	}
	all.others[data] = s
	return s
}
