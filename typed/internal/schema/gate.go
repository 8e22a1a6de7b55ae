package schema

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// Gate is one member's knowledge of the programs in its group. Any goroutine may use it, once the member has started.
type Gate struct {
	catalog *Catalog
	// id is empty if no member runs the state machine.
	id raft.PeerID
	// group is never nil.
	group atomic.Pointer[Group]
	// withdrawn is the result of [Gate.Withdrawn], or nil.
	withdrawn atomic.Pointer[string]
}

// unknownVersion is the application version assumed until the first configuration arrives. It enables every command,
// so that tests can call Apply without a Raft member.
const unknownVersion = math.MaxUint64

// NewGate returns the gate of a member that has not applied a configuration yet.
func NewGate(catalog *Catalog) *Gate {
	g := &Gate{catalog: catalog}
	g.group.Store(&Group{Version: unknownVersion})
	return g
}

// SetID names the member. Call it before the member starts.
func (g *Gate) SetID(id raft.PeerID) { g.id = id }

// ID returns the member's ID, or "" if no member runs the state machine.
func (g *Gate) ID() raft.PeerID { return g.id }

// IsStandalone reports whether a test applies commands directly. No leader has tried such commands.
func (g *Gate) IsStandalone() bool { return g.id == "" && g.Group().Version == unknownVersion }

// Configure must be called with each configuration that the member applies.
func (g *Gate) Configure(c raft.Configuration) {
	g.group.Store(g.catalog.newGroup(c, g.id))
	g.withdrawn.Store(nil)
}

// Group describes the group as of the last applied configuration.
func (g *Gate) Group() *Group { return g.group.Load() }

// Check returns an error if a member with the encoded schema data could not apply the command c, while the group has the
// given application version. The leader calls it for the schema of each member.
func (g *Gate) Check(c *wire.Envelope, data string, version uint32) error {
	all := g.catalog
	s := all.find(data)
	if s != nil && s.conflict != nil {
		if !g.Group().prevails {
			return s.conflict
		}
		if s.conflict == errCodecs || errors.Is(s.conflict, errRetyped) {
			// The member has founded the group with a program that can't decode its commands, and applies nothing.
			return nil
		}
	}
	if s != nil && c.Atomic && !s.isAtomic() {
		return notAtomicError(s == all.own)
	}
	if s == all.own {
		if err := g.admitCorrected(c, version); err != nil {
			return err
		}
	}
	// A nil schema is too new for this program to check against. A command that needs a higher application version
	// than the group's needs no check, because no member will run it.
	if s == nil || c.Since > uint64(version) {
		return nil
	}
	if s.unknown.Has(c.Name) && !wire.IsControl(c.Name) && !g.Group().Others.isCanary(s) {
		return fmt.Errorf("the argument of %q: %w", c.Name, errUnknownType)
	}
	err := all.checkCommand(s, c)
	if err != nil {
		g.noteWithdrawn(s, c)
	}
	if err != nil && s == all.own {
		return fmt.Errorf("%w: this member's program can't apply the command: %w", raft.ErrVersion, err)
	}
	return err
}

// notAtomicError returns the error for an atomic command that is rejected because a member has no atomic commands. own
// is true if that member runs the same program as the leader.
func notAtomicError(own bool) error {
	err := errors.New("the command is atomic, and the program has no atomic commands")
	if own {
		return fmt.Errorf("%w: %w", raft.ErrVersion, err)
	}
	return err
}

// admitCorrected rejects a command from an earlier release of the application, if this release has given the command
// a higher typed.Since that the group has not reached. The higher number marks a changed method, so passing this program's
// trial does not show that the earlier release can apply the command.
func (g *Gate) admitCorrected(c *wire.Envelope, version uint32) error {
	own, known := g.catalog.program.Commands[string(c.Name)]
	if !g.catalog.program.Atomic || !known || own.Since <= version || c.Since > uint64(version) {
		return nil
	}
	return fmt.Errorf("%w: in the program of %s, %q needs version %d, and the group has %d; finish the upgrade",
		raft.ErrVersion, g.id, c.Name, own.Since, version)
}

// CheckReplay returns an error if this program must not replay the command c, which was appended under the configuration
// conf, in place of a snapshot. The manual lets a program drop two things that a snapshot covers: a command, and a check
// that a unique index has replaced. Dropping the check is harmless only for an entry that records whether it was refused.
func (all *Catalog) CheckReplay(conf *raft.Configuration, c *wire.Envelope) error {
	if err := all.checkCommand(all.own, c); err != nil {
		return fmt.Errorf("%w; a release that has this command can replay it", err)
	}
	unique := slices.IndexFunc(all.orderings, func(o statetype.Ordering) bool { return o.Unique })
	// Release 8 had atomic commands, but did not record their errors.
	if unique < 0 || (c.Atomic && all.allAtLeast(conf, levelRestores+1)) {
		return nil
	}
	return fmt.Errorf("this call of %q does not record whether it was refused, and the unique %s may have replaced the "+
		"check that refused it; start once with a program that has all such checks and no typed.Unique, and take a snapshot",
		c.Name, all.orderings[unique].Name)
}

// checkCommand returns an error if a member whose program has the schema s could not decode the command c, or would
// misread it.
func (all *Catalog) checkCommand(s *schema, c *wire.Envelope) (err error) {
	if wire.IsControl(c.Name) {
		// Every member has the library's built-in commands, and they don't use the application's codec.
		return nil
	}
	if len(c.Name) == 0 || !s.outline.Has(c.Name) {
		return fmt.Errorf("there is no command %.255q", c.Name)
	}
	if c.OwnCodec != (s.flags&flagOwnCodec != 0) {
		return wire.ErrOtherCodec
	}
	switch own, known := all.program.Commands[string(c.Name)]; {
	case !c.OwnCodec:
		err = s.outline.Check(c.Name, c.Arg)
	// The leader lacks the command or its codec, so it can't check the argument. The command is still rejected, when it
	// is checked against the leader's schema.
	case !known || !all.program.OwnCodec:
	case s == all.own:
		err = own.Args.CheckForeign(nil, c.Name, c.Arg)
	default:
		err = own.Args.CheckForeign(s.outline, c.Name, c.Arg)
	}
	if err != nil {
		return fmt.Errorf("the argument of %q: %w", c.Name, err)
	}
	return nil
}
