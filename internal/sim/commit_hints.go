package sim

import (
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/sim/checkers"
)

// commitFile simulates the file of Config.RememberCommit. A hint is stored at once, so it can be ahead of the log after a
// power loss. The file survives the loss and the rollback of the log, as if an operator had replaced only the log.
type commitFile struct {
	// versions has every hint that was ever stored, oldest first.
	versions []core.CommitHint
	// unused is set while the member runs without the option, or in a release that lacks it.
	unused bool
}

func (m *member) rememberCommit() {
	f := &m.commitFile
	if !m.c.RememberCommit || f.unused {
		return
	}
	if hint, ok := m.machine.CommitHint(); ok && (len(f.versions) == 0 || hint != f.versions[len(f.versions)-1]) {
		f.versions = append(f.versions, hint)
	}
}

// recallCommit gives a starting member its hint. Outside of scripts, the file may be ignored, unreadable or outdated.
func (m *member) recallCommit() {
	f := &m.commitFile
	if len(f.versions) == 0 {
		return
	}
	hint := f.versions[len(f.versions)-1]
	if m.c.Script == nil {
		draw := checkers.Mix(m.c.Seed ^ m.Life<<24 ^ uint64(m.Index)<<16)
		f.unused = draw%8 == 0
		switch draw % 8 {
		case 1:
			hint = core.CommitHint{}
		case 2, 3:
			hint = f.versions[(draw>>8)%uint64(len(f.versions))]
		}
	}
	if f.unused {
		return
	}
	if i := m.machine.RecallCommit(hint); i != 0 {
		m.note("recalls", uint64(i))
		m.c.history.Recalled(m.Member, i)
	}
}
