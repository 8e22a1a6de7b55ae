package record

// Batches counts the calls of ApplyBatch in a run.
type Batches struct {
	Applied int
	// WithSessions counts the batches of several commands that include a session command.
	WithSessions int
	Failed       int
}

// Add adds the counts of another run.
func (b *Batches) Add(o *Batches) {
	b.Applied += o.Applied
	b.WithSessions += o.WithSessions
	b.Failed += o.Failed
}
