// Package processes tests services that keep their state on disk, as real processes that are killed and run out of
// room. It has only tests. JRAFT_SEED repeats the random choices of a run, though not its timing.
package processes
