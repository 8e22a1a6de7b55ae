package typed

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// OnConfiguration implements [fsm.ConfigurationWatcher].
func (m upgrades) OnConfiguration(c raft.Configuration) {
	m.version.Store(uint64(c.Version))
	m.others = m.app.schemas.otherPrograms(&c, m.id)
	m.zeros = digestZeros(&c)
	m.noteAtomicSupport(&c)
	m.followZones(&c)
	m.noteConfiguration(&c)
	if c.Verification.Pending == c.Index {
		m.comparer.setChanged(false)
	}
	m.wakeWorkers()
}

// configurationView holds the parts of the applied configuration that goroutines other than the applier need.
type configurationView struct {
	life     uint64
	recovery raft.LogID
	// outdated lists the other members that are not known to run release 8 or later of this library. It omits
	// witnesses, which have no state machine.
	outdated []raft.PeerID
}

func (m upgrades) noteConfiguration(c *raft.Configuration) {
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
