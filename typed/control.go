package typed

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// The library has two control commands, which every application accepts without registering them. Since release 8,
// every schema lists them. So the leader rejects them while a member runs release 7, and their presence in a schema
// shows that its program has release 8 or later.
const (
	releaseName = bridge.ReleaseName // has no argument, see [Release]
	trimName    = "\xc1trim"         // its argument is the path of a Log without a Feed, see [unfedLog]
)

func isControl(name []byte) bool { return string(name) == releaseName || string(name) == trimName }

// controlTypes are the entries of these commands in a schema.
var controlTypes = []pack.Named{{Name: releaseName}, {Name: trimName}}

// knowsControl reports whether the schema's program knows the control commands, and the features added with them: held
// groups, and [Event].History. A nil schema could not be decoded, and so is of a later release.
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

// admitControl returns why a control command must not enter the log. Checking the members' schemas is not enough,
// because a member of release 6 reports no schema.
func (m *machine) admitControl(c *envelope) error {
	if string(c.name) == releaseName && m.Held() {
		return nil // any older member has already rejected the held state, and stopped
	}
	return m.conf.Load().checkUpgraded()
}

// configurationView holds the parts of the applied configuration that goroutines other than the applier need.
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
