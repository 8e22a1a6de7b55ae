package typed

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file keeps a command out of the log if some member could not decode it, because applying it would stop that
// member. Each member publishes a schema, which describes its commands and types. The Raft core replicates the schemas,
// and the leader checks each new command against all of them.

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

// schemas holds this member's schema, and caches the schemas of other members. A schema describes the commands and
// types that a member can decode.
type schemas struct {
	// own describes this program's commands and types. It is set when the first state machine is created.
	own *schema
	// orderings lists this program's indexes and compound keys. It is set together with own.
	orderings []ordering

	mu sync.Mutex
	// others caches the type descriptions (schemas) that other members have published. It maps the encoded form to the
	// decoded form, or to nil if decoding has failed.
	others map[string]*schema
}

// newSchema returns the schema of an application. If the schema is too large, newSchema omits types until it fits:
// first the events' types, then the state's type, and then the arguments' types.
func (r *registry) newSchema() *schema {
	var types []pack.Named
	for _, f := range slices.SortedFunc(slices.Values(r.feeds), func(a, b *feed) int { return cmp.Compare(a.name, b.name) }) {
		types = append(types, pack.Named{Name: string(eventsName(f.name)), Type: f.values, GoType: f.eventType})
	}
	state := pack.Named{GoType: r.state.goType}
	if r.state.unfit == nil && r.codec == nil {
		state.Type = r.state.packed
	}
	types = append(append(types, state), controlTypes...)
	for _, name := range slices.Sorted(maps.Keys(r.commands)) {
		c := r.commands[name]
		types = append(types, pack.Named{Name: name, Type: c.args.packed, GoType: c.args.goType})
	}
	if r.atomic {
		types = append(types, pack.Named{Name: atomicMark})
	}
	for _, o := range r.schemas.orderings {
		types = append(types, pack.Named{Name: string(o.named)}, pack.Named{Name: string(o.defined)})
	}
	s := &schema{}
	s.flags = flag(r.codec != nil, flagOwnCodec) | flag(r.state.savesItself, flagOwnSnapshot)
	for _, unsaid := range []int{0, len(r.feeds), len(r.feeds) + 1, len(types)} {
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
func (all *schemas) find(data string) *schema {
	if data == all.own.data {
		return all.own
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	s, known := all.others[data]
	if known {
		return s
	}
	if len(data) > 2 && checkFormat(data[0], data[1]) == nil {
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

// Gate returns a description (schema) of the commands that this program can decode, and a function with which the
// leader checks a new command against each member's schema. See [bridge.GateOf].
func (m gate) Gate(id raft.PeerID, wrapped bool) (string, bridge.CheckCommand) {
	m.id = id
	all := &m.app.schemas
	return all.own.data, func(cmd []byte, data string, version uint32) error {
		if len(cmd) == 0 || string(cmd) == bridge.End ||
			(wrapped && !bytes.HasPrefix(cmd, []byte(commandMagic))) {
			// Accept commands that this package did not encode: empty ones, the group's deletion, and those of a
			// wrapping state machine.
			return nil
		}
		c, err := decodeEnvelope(cmd)
		if err != nil {
			return fmt.Errorf("%w: the command can't be applied: %w", raft.ErrFormat, err)
		}
		if err := m.admit(&c); err != nil {
			return err
		}
		if c.expires != 0 && !m.admitsExpiry() {
			return errOldMembers
		}
		s := all.find(data)
		if c.hasRequest && s.level() < levelRandomFields {
			return errNoRequestHash
		}
		if c.expires != 0 && s.level() < levelControl {
			// The member is too old to decode a command with an [ExpiringKey], for example because it was just
			// downgraded.
			return errNoExpiry
		}
		if s != nil && c.atomic && !s.isAtomic() {
			return notAtomicError(s == all.own)
		}
		if s == all.own {
			if err := m.admitCorrected(&c, version); err != nil {
				return err
			}
		}
		// A nil schema is too new for this program to check against. A command that needs a higher application version
		// than the group's needs no check, because no member will run it.
		if s == nil || c.since > uint64(version) {
			return nil
		}
		if err = m.app.checkCommand(s, &c); err != nil && s == all.own {
			return fmt.Errorf("%w: this member's program can't apply the command: %w", raft.ErrVersion, err)
		}
		return err
	}
}

// admitCorrected rejects a command from an earlier release of the application, if this release has given the command
// a higher [Since] that the group has not reached. The higher number marks a changed method, so passing this program's
// trial does not show that the earlier release can apply the command.
func (m gate) admitCorrected(c *envelope, version uint32) error {
	own := m.app.commands[string(c.name)]
	if !m.app.atomic || own == nil || own.since <= version || c.since > uint64(version) {
		return nil
	}
	return fmt.Errorf("%w: in the program of %s, %q needs version %d, and the group has %d; finish the upgrade",
		raft.ErrVersion, m.id, c.name, own.since, version)
}

// checkCommand returns an error if a member whose program has the schema s could not decode the command c, or would
// misread it.
func (r *registry) checkCommand(s *schema, c *envelope) (err error) {
	if len(c.name) == 0 || !s.outline.Has(c.name) {
		return fmt.Errorf("there is no command %.255q", c.name)
	}
	if isControl(c.name) {
		// The library's built-in commands don't use the application's codec, so there is nothing more to check.
		return nil
	}
	if c.ownCodec != (s.flags&flagOwnCodec != 0) {
		return errOtherCodec
	}
	if err := r.schemas.checkOrderings(s); err != nil {
		return err
	}
	switch own := r.commands[string(c.name)]; {
	case !c.ownCodec:
		err = s.outline.Check(c.name, c.arg)
	// The leader lacks the command or its codec, so it can't check the argument. The command is still rejected, when it
	// is checked against the leader's schema.
	case own == nil || r.codec == nil:
	case s == r.schemas.own:
		err = own.args.checkForeign(nil, c.name, c.arg)
	default:
		err = own.args.checkForeign(s.outline, c.name, c.arg)
	}
	if err != nil {
		return fmt.Errorf("the argument of %q: %w", c.name, err)
	}
	return nil
}
