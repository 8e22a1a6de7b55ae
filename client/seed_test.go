package client

// Seed makes the choice of members repeatable.
func (t *Transport) Seed(seed uint64) { t.members.seed(seed) }
