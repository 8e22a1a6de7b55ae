package record

// Witnesses counts what happened to witnesses in a run.
type Witnesses struct {
	Runs      int // runs with a witness
	Led       int // terms that a witness won
	Compacted int // compactions of a witness's log
	// Skipped counts how often a witness reset its log to a snapshot's index. A witness does not download the
	// snapshot's data.
	Skipped int
	// Lacking counts how often a witness started with a damaged snapshot.
	Lacking int
	Emptied int // data directories of witnesses that were lost or rolled back
	Refused int // commands refused because a witness's log was at its limit
	// Added counts the membership changes that added a voting witness to a group that had none.
	Added    int
	Replaced int // changes that replaced one witness with another
	Removed  int
	// Beside counts the membership changes that changed the regular voters of a group with a witness.
	Beside int
	// Misfits counts how often a witness was mistakenly added or restarted as a regular member, or the reverse.
	Misfits int

	RunsLed int // runs in which a witness won a term
	// Relayed counts how often a witness forwarded entries to voters that were cut off from the leader.
	Relayed int
}

// Add adds the counts of another run.
func (w *Witnesses) Add(o *Witnesses) {
	for i, n := range o.all() {
		*w.all()[i] += *n
	}
}

func (w *Witnesses) all() []*int {
	return []*int{&w.Runs, &w.Led, &w.Compacted, &w.Skipped, &w.Lacking, &w.Emptied, &w.Refused,
		&w.Added, &w.Replaced, &w.Removed, &w.Beside, &w.Misfits, &w.RunsLed, &w.Relayed}
}
