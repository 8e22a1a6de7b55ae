package record

// Batches counts the calls of ApplyBatch in a run.
type Batches struct {
	Applied      int
	WithSessions int // of them those with several commands, and one of a session among these
	Failed       int
}

// Add adds the counts of another run.
func (b *Batches) Add(o *Batches) {
	b.Applied += o.Applied
	b.WithSessions += o.WithSessions
	b.Failed += o.Failed
}
