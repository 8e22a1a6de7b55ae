package inspect

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/raft"
)

// This file gets the sound records out of a damaged state on disk.

// verifyStore checks the replay's copy of the store in dir. Damage is only a warning, because it may be in an index or in
// overwritten records, which neither the JSON nor a backup includes.
func (p *replay) verifyStore(dir string) {
	err := p.files.Verify(p.ctx)
	if err != nil && p.ctx.Err() == nil {
		p.isDamaged = true
		p.note("warning: the state in %s is damaged. If that affects records, and no earlier state is intact, --backup "+
			"fails, and without that flag the sound ones are printed: %v", dir, err)
	}
}

// isIntact reports whether the earlier state in dir can be opened, and has no damage.
func (r *request) isIntact(d *datadir.Stopped, dir string) bool {
	p, err := r.newReplay(d, dir)
	if err != nil {
		return false
	}
	defer p.close()
	return !p.isDamaged
}

// printSoundRecords prints the state as valid JSON, and then fails if records may be missing from it. Call it only after
// the last entry is applied, because a command must never take a damaged record for an absent one.
func (p *replay) printSoundRecords() error {
	gaps := 0
	err := p.files.SkipDamage(p.ctx, func() { gaps++ })
	if err == nil {
		err = p.printState()
	}
	if err == nil && gaps > 0 {
		return fmt.Errorf("%w: the output has only the sound records (gaps: %d); take the others from a backup or from "+
			"another member", raft.ErrCorrupt, gaps)
	}
	return err
}
