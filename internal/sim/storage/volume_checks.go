package storage

import (
	"slices"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/logmanager"
)

const (
	kept    = "I96 a move loses nothing"
	removed = "I97 nothing removed returns"
)

// Bounded is the invariant name that a failure reports if a log shared by several groups takes too much disk space.
const Bounded = "I98 the shared log is bounded"

// findIn reads the member's log from a store that several groups share. If the member was deleted or has never started,
// findIn instead checks that the store has no data for it, and returns false.
func (d *Disk) findIn(store *logmanager.Shared) (logmanager.Stored, checkers.Shadow, bool) {
	env, group := d.env, d.env.group()
	stored, err := store.Load(group)
	env.check(err == nil, kept, "m%d: load %s: %v", env.Index, group, err)
	if d.initial != nil {
		env.check(stored.Empty() && !slices.Contains(store.Groups(), group), removed,
			"m%d has %s again, up to %v", env.Index, group, stored.Last)
		return stored, checkers.Shadow{}, false
	}
	return stored, d.readBack(store, &stored), true
}

// Audit simulates a power failure on a copy of the disk, and checks each group's recovered log.
func (v *Volume) Audit() {
	image := v.fs.Clone()
	image.Crash(v.keep())
	store, err := v.openIn(image)
	v.env().check(err == nil, kept, "m%d: the log after a crash: %v", v.env().Index, err)
	for _, d := range v.disks {
		if _, got, ok := d.findIn(store); ok {
			d.env.History.Kept(d.env.Member, got)
		}
	}
}

// CheckSize checks that the log's files take at most three times the size of the live entries, plus six segments: the
// active segment, a preallocated one, and four of slack.
func (v *Volume) CheckSize() {
	// The size limit includes slack for each group (overhead), and for the log's lock and WATERMARK files (otherFiles).
	const overhead, otherFiles = 300, 5 << 10
	env, live := v.env(), 0
	for _, d := range v.disks {
		live += d.env.History.Bytes(d.env.Member) + overhead
	}
	bytes, most := env.logBytes(v.fs), 3*live+6*int(env.segmentOptions().MaxSegmentBytes)+otherFiles
	env.check(bytes <= most, Bounded,
		"m%d: the log takes %d bytes for %d bytes of entries, the limit is %d: %+v", env.Index, bytes,
		live, most, v.store.Usage())
}
