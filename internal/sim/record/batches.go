package record

// Batches counts the calls of the state machines' ApplyBatch in one simulation.
type Batches struct {
	Applied int
	// WithSessions counts the multi-command batches in which some command uses a client session.
	WithSessions int
	Failed       int
}

// Add adds the counts of another run.
func (b *Batches) Add(o *Batches) {
	b.Applied += o.Applied
	b.WithSessions += o.WithSessions
	b.Failed += o.Failed
}
