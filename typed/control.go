package typed

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// These are the names of the control commands, which are built into every application since release 8 of this library.
// A member lists them with its other commands in the schema that it publishes. So the leader rejects them while a
// member runs release 7, and a schema that lists them identifies release 8 or later.
const (
	// releaseName is the command that [Release] sends to resume alarms, deliveries and background work. It has no
	// argument.
	releaseName = bridge.ReleaseName
	// trimName is the command that drops old events from a [Log] without a [Feed]. Its argument is the Log's field
	// path; see [unfedLog].
	trimName = "\xc1trim"
)

func isControl(name []byte) bool { return string(name) == releaseName || string(name) == trimName }

// controlTypes lists the library's built-in commands, in the form in which they are added to every application's
// schema.
var controlTypes = []pack.Named{{Name: releaseName}, {Name: trimName}}

// knowsControl reports whether the schema comes from release 8 or later of this library. That release added the
// built-in control commands, [Release] and [Event].History. A nil schema was too new to decode, so the result is true.
func (s *schema) knowsControl() bool { return s == nil || s.outline.Has([]byte(releaseName)) }

// applyOwn handles c without calling the application if c is a built-in command, or an alarm while alarms are
// suspended. It returns false for any other command.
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

// admitControl returns an error if a built-in command must not enter the log, because some member may be too old to
// apply it. The usual check against the members' schemas is not enough, because release 6 of this library publishes no
// schema.
func (m *machine) admitControl(c *envelope) error {
	if string(c.name) == releaseName && m.Held() {
		// Always allow [Release] in a group that is on hold. Any member too old for this command has already stopped,
		// because it could not read the snapshot that set the hold.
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
