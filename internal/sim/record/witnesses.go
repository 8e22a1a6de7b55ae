package record

// Witnesses counts what happened to witnesses in a run.
type Witnesses struct {
	Runs      int // that had any
	Led       int // terms that one has won
	Compacted int // compactions of their logs
	Skipped   int // resets of their logs to a snapshot that they did not fetch
	Lacking   int // starts after damage to a mark
	Emptied   int // directories that they lost, or that were rolled back
	Refused   int // commands that a leader refused at the limit
	Added     int // witnesses that became the first of a group's voters
	Replaced  int // or took another's place
	Removed   int
	Beside    int // changes of the full voters beside a witness
	Misfits   int // machines that were added, or started empty, as the wrong kind
}

// Add adds the counts of another run.
func (w *Witnesses) Add(o *Witnesses) {
	for i, n := range o.all() {
		*w.all()[i] += *n
	}
}

func (w *Witnesses) all() []*int {
	return []*int{&w.Runs, &w.Led, &w.Compacted, &w.Skipped, &w.Lacking, &w.Emptied, &w.Refused,
		&w.Added, &w.Replaced, &w.Removed, &w.Beside, &w.Misfits}
}
