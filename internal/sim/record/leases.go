package record

// Leases counts a run's lease reads, reads with bounded staleness, and leader-only tasks.
type Leases struct {
	Local   int // linearizable reads served from a lease
	Stale   int // reads with bounded staleness
	Asked   int // local reads that had to ask the leader after all
	Tenures int // periods of leader-only work
}

// Add adds the counts of another run.
func (l *Leases) Add(o *Leases) {
	l.Local, l.Stale = l.Local+o.Local, l.Stale+o.Stale
	l.Asked, l.Tenures = l.Asked+o.Asked, l.Tenures+o.Tenures
}
