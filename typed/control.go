package typed

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// These are the names of the commands that release 8 of this library added to every application. Each member publishes
// the list of commands that it knows, so these names also reveal whether it runs release 8 or later. The leader rejects
// these commands while any member runs an older release.
const (
	// releaseName is the command that [Release] sends to resume alarms, deliveries and background work. It has no
	// argument.
	releaseName = bridge.ReleaseName
	// trimName is the command that drops old events from a [Log] without a [Feed]. Its argument is the Log's field
	// path; see [unfedLog].
	trimName = "\xc1trim"
)

func isControl(name []byte) bool { return string(name) == releaseName || string(name) == trimName }

// controlTypes lists the library's built-in commands. Each member includes them when it announces to the group which
// commands it can decode.
var controlTypes = []pack.Named{{Name: releaseName}, {Name: trimName}}

// knowsControl reports whether the member that published s runs release 8 or later of this library, and so knows
// built-in commands such as [Release]. A nil s stands for a schema that is too new to decode, so the result is true.
func (s *schema) knowsControl() bool { return s == nil || s.outline.Has([]byte(releaseName)) }

// applyOwn applies c if the library handles it without calling the application, and otherwise returns false. The
// library handles its built-in commands. While alarms are suspended, it also treats the command of an [Alarm] as a
// no-op.
func (m *machine) applyOwn(c *envelope) (reply []byte, ok bool) {
	switch string(c.name) {
	case releaseName:
		m.setHeld(false)
	case trimName:
		m.trimUnfed(string(c.arg))
	default:
		return m.skipHeldAlarm(c)
	}
	return []byte{replyResult}, true
}

// admitControl rejects one of the library's built-in commands unless every member is known to be new enough to apply
// it. The usual check against each member's announced list of commands is not enough, because members on release 6 of
// this library announce no list.
func (m *machine) admitControl(c *envelope) error {
	if string(c.name) == releaseName && m.Held() {
		// Always allow [Release] in a group whose side effects are suspended. The command can't harm a member that is
		// too old to know it. Such a member has already stopped, because it can't read the snapshot of a suspended
		// group.
		return nil
	}
	return m.conf.Load().checkUpgraded()
}

// configurationView holds the parts of the applied configuration that goroutines other than the applier need.
type configurationView struct {
	life     uint64
	recovery raft.LogID
	// outdated lists the other members that are not known to run release 8 or later of this library. It omits
	// witnesses, which have no state machine.
	outdated []raft.PeerID
}

func (m *machine) noteConfiguration(c *raft.Configuration) {
	v := &configurationView{life: c.Life, recovery: c.Recovery}
	for _, p := range c.Members() {
		upgraded := slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool {
			return slices.Contains(s.Members, p.ID) && m.app.schemas.find(s.Data).knowsControl()
		})
		if !upgraded && p.ID != m.id && m.id != "" && p.Priority != raft.Witness {
			v.outdated = append(v.outdated, p.ID)
		}
	}
	m.conf.Store(v)
}

func (v *configurationView) checkUpgraded() error {
	if len(v.outdated) == 0 {
		return nil
	}
	return fmt.Errorf("%w: the members %v are not known to run release 8 of the library; upgrade, start or remove them",
		raft.ErrVersion, v.outdated)
}
