package record

// Leases counts a run's lease reads, reads with bounded staleness, and leader-only tasks.
type Leases struct {
	Local int // linearizable reads served from a lease
	Stale int // reads with bounded staleness
	// Asked counts the reads that could not be served locally, and fell back to asking the leader.
	Asked int
	// Tenures counts how often a member began to run leader-only tasks.
	Tenures int
}

// Add adds the counts of another run.
func (l *Leases) Add(o *Leases) {
	l.Local, l.Stale = l.Local+o.Local, l.Stale+o.Stale
	l.Asked, l.Tenures = l.Asked+o.Asked, l.Tenures+o.Tenures
}
