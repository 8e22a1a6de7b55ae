package retention

import "time"

// Lifetime is how long deleted data may stay in a member's files, or 0 if there is no such limit. Its methods divide that time
// among the files that the data passes through.
type Lifetime time.Duration

// lifetimeWithoutArchive is not shorter, because each lifetime costs up to twenty snapshots, and three rewrites of a state on disk.
const lifetimeWithoutArchive = Lifetime(24 * time.Hour)

// LifetimeOf returns the lifetime for a value of Options.ArchiveAge.
func LifetimeOf(archiveAge time.Duration) Lifetime {
	if archiveAge < 0 {
		return lifetimeWithoutArchive
	}
	return Lifetime(archiveAge)
}

// Step is how long an entry stays in the live log, and how long a segment is appended to.
func (l Lifetime) Step() time.Duration { return time.Duration(l) / 20 }

// replaced is how long full segments and replaced snapshots are kept. An entry may spend two more steps in the live log, where
// a Host may copy it, and two in a recycled file. The last step covers the pauses between the checks.
func (l Lifetime) replaced() time.Duration { return 15 * l.Step() }

// betweenRewrites is how long a deleted value stays in the current files of a state on disk.
func (l Lifetime) betweenRewrites() time.Duration { return time.Duration(l) / 3 }

// earlierState is how long an earlier state is kept. It may link the files from before a rewrite, so the two times add up.
func (l Lifetime) earlierState() time.Duration { return time.Duration(l) / 2 }

// NextPause returns the time until the next check. The first pauses are short, because a process may keep restarting.
func (l Lifetime) NextPause(last time.Duration) time.Duration {
	return min(2*last, l.Step()/8, 10*time.Minute)
}
