package logarchive

import (
	"log/slog"
	"slices"
	"time"
)

// This file has the rule that shares a disk among the archived segments and the earlier states: the oldest data goes first,
// until as much is gone as was missing.

// Limits bound the data that is kept for a recovery.
type Limits struct {
	// Now is the present time.
	Now time.Time
	// Bytes limits the total size of the archived segments.
	Bytes int64
	// Since is the time of the oldest entry that is worth keeping.
	Since time.Time
	// MinFree is the disk space that must stay free.
	MinFree int64
	// IsFull is set while a write waits for room. The reported free space then doesn't count, because it may ignore a quota.
	IsFull bool
	// States, if not nil, lists the earlier states on the disk, of any number of groups, and those of each group oldest first.
	// It is called only in a shortage.
	States func() []State
}

// State is an earlier version of a group's state on disk.
type State struct {
	Path string
	// Time is the timestamp of the state's last entry.
	Time time.Time
	// Bytes is the space that Remove frees, once the group's older states are gone.
	Bytes  int64
	Remove func()
}

// Eviction is the decision to give up either a File or, if it is not nil, a State.
type Eviction struct {
	File  File
	State *State
	// Missing is the space that the disk lacks. It is 0 if the file is beyond the limit of size or age.
	Missing   int64
	isExpired bool
}

func (e Eviction) bytes() int64 {
	if e.State != nil {
		return e.State.Bytes
	}
	return e.File.Bytes
}

// Log reports an eviction, unless the data has reached its age.
func (e Eviction) Log(log *slog.Logger) {
	const shortage = " early, because the disk is short of room, so a recovery reaches less far back; make room, and take a backup"
	switch {
	case e.State != nil:
		log.Warn("raft: deleted an earlier state"+shortage, "dir", e.State.Path, "time", e.State.Time, "missing_bytes", e.Missing)
	case e.Missing > 0:
		log.Warn("raft: deleted archived entries"+shortage, "file", e.File.Name(), "until", e.File.To, "missing_bytes", e.Missing)
	case !e.isExpired:
		log.Info("raft: deleted archived entries early, to keep the archive within its size", "file", e.File.Name(), "until", e.File.To)
	}
}

const (
	// reportTime is how long a file system may take to report freed space. btrfs does so at its next commit, which comes every
	// 30 seconds.
	reportTime = time.Minute
	// fullReportTime replaces reportTime on a full disk, because writes matter more than the way back.
	fullReportTime = 5 * time.Second
)

// Budget applies the rule to one disk. The zero value is ready for use by one goroutine at a time.
type Budget struct {
	// free is the last reading of the free space.
	free int64
	// now and isFull are those of the last decision.
	now    time.Time
	isFull bool
	// unreported lists the freed space that no reading has shown yet, oldest first.
	unreported []freedSpace
}

type freedSpace struct {
	at    time.Time
	bytes int64
}

// observe takes a rise of the free space for the report of earlier evictions. That space would otherwise count twice, and a busy
// log could fill the disk.
func (b *Budget) observe(free int64) {
	if b.isFull {
		// The reading does not count now, so a rise must not take the place of the evictions yet.
		free = min(free, b.free)
	}
	rise := max(free-b.free, 0)
	b.free = free
	// The newest evictions come first. If a write has hidden the report of an older one, that one must be left to time out.
	for i := range slices.Backward(b.unreported) {
		reported := min(rise, b.unreported[i].bytes)
		b.unreported[i].bytes -= reported
		rise -= reported
	}
}

// missing returns how much more space must be freed.
func (b *Budget) missing(l Limits, free int64) int64 {
	b.now, b.isFull = l.Now, l.IsFull
	b.observe(free)
	patience := reportTime
	if l.IsFull {
		free, patience = 0, fullReportTime
	}
	b.unreported = slices.DeleteFunc(b.unreported, func(f freedSpace) bool { return f.bytes == 0 || l.Now.Sub(f.at) >= patience })
	missing := max(l.MinFree-free, 0)
	for _, f := range b.unreported {
		missing -= f.bytes
	}
	return max(missing, 0)
}

// Plan returns the data to give up, in the order in which to remove it. The files must be sorted, oldest first. The caller reports
// each removal to [Budget.Freed].
func (b *Budget) Plan(files []File, l Limits, free int64) (plan []Eviction) {
	missing, excess := b.missing(l, free), -l.Bytes
	for _, f := range files {
		excess += f.Bytes
	}
	for len(files) > 0 && (excess > 0 || beginsExpired(files, l.Since)) {
		plan = append(plan, Eviction{File: files[0], isExpired: beginsExpired(files, l.Since)})
		missing, excess, files = missing-files[0].Bytes, excess-files[0].Bytes, files[1:]
	}
	var states []State
	if missing > 0 && l.States != nil {
		states = l.States()
		slices.SortStableFunc(states, func(x, y State) int { return x.Time.Compare(y.Time) })
	}
	for missing > 0 && len(files)+len(states) > 0 {
		e := Eviction{Missing: missing}
		// A state goes before the entries that follow it, because it is of no use without them.
		if len(files) == 0 || (len(states) > 0 && states[0].Time.Before(files[0].To)) {
			e.State, states = &states[0], states[1:]
		} else {
			e.File, files = files[0], files[1:]
		}
		plan, missing = append(plan, e), missing-e.bytes()
	}
	return plan
}

// beginsExpired reports whether the first file was full before the given time. A file without a time expires with the next.
func beginsExpired(files []File, since time.Time) bool {
	i := slices.IndexFunc(files, func(f File) bool { return !f.To.IsZero() })
	return i >= 0 && files[i].To.Before(since)
}

// Freed records a removal, and the free space that the disk reports just after it.
func (b *Budget) Freed(e Eviction, free int64) {
	b.unreported = append(b.unreported, freedSpace{b.now, e.bytes()})
	b.observe(free)
}
