package typed

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// The library has two commands of its own, which every application accepts without registering them. They are in each
// schema, so the gate keeps them from the members of release 7, and a schema tells whether its program is of a later one.
const (
	releaseName = bridge.ReleaseName // has no argument, see [Release]
	trimName    = "\xc1trim"         // its argument is the path of a Log without a Feed, see [unfedLog]
)

func isControl(name []byte) bool { return string(name) == releaseName || string(name) == trimName }

// controlTypes are the entries of these commands in a schema.
var controlTypes = []pack.Named{{Name: releaseName}, {Name: trimName}}

// knowsControl reports whether the program knows these commands, and all that came with them: held groups, and
// [Event].History. A schema that can't be decoded is of a later release.
func (s *schema) knowsControl() bool { return s == nil || s.outline.Has([]byte(releaseName)) }

// applyOwn applies a command that does not reach the application, and reports whether c is one.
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

// admitControl returns why one of the library's commands must not enter the log. The schemas alone don't settle that,
// because a member of release 6 has none.
func (m *machine) admitControl(c *envelope) error {
	if string(c.name) == releaseName && m.Held() {
		return nil // such a member has refused the held state, and has stopped
	}
	return m.conf.Load().checkUpgraded()
}

// configurationView is what the work beside the applier needs to know of the applied configuration.
type configurationView struct {
	life     uint64
	recovery raft.LogID
	// outdated lists the other members that have a state, and are not known to run release 8 or a later one.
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
