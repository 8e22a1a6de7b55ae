package record

// Witnesses counts what happened to witnesses in a run.
type Witnesses struct {
	Runs      int // runs with a witness
	Led       int // terms that a witness won
	Compacted int // compactions of a witness's log
	Skipped   int // resets of a witness's log to a snapshot that it did not fetch
	Lacking   int // witness starts with a damaged snapshot
	Emptied   int // data directories of witnesses that were lost or rolled back
	Refused   int // commands refused because a witness's log was at its limit
	Added     int // changes that gave the voters their first witness
	Replaced  int // changes that replaced one witness with another
	Removed   int
	Beside    int // changes of the full voters in a group with a witness
	Misfits   int // machines that were added or restarted as the wrong kind of member

	RunsLed     int // runs in which a witness won a term
	Relayed     int // cut links across which a witness had to relay entries
	OldLeader   int // those of them with a leader of an earlier release
	OldWitness  int // cut links beside a witness of an earlier release
	OldFollower int // cut links to a follower of an earlier release
}

// Add adds the counts of another run.
func (w *Witnesses) Add(o *Witnesses) {
	for i, n := range o.all() {
		*w.all()[i] += *n
	}
}

func (w *Witnesses) all() []*int {
	return []*int{&w.Runs, &w.Led, &w.Compacted, &w.Skipped, &w.Lacking, &w.Emptied, &w.Refused,
		&w.Added, &w.Replaced, &w.Removed, &w.Beside, &w.Misfits, &w.RunsLed, &w.Relayed, &w.OldLeader, &w.OldWitness,
		&w.OldFollower}
}
