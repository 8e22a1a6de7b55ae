package core

// Sizes counts what a member remembers of others and for them. Each count has a bound that depends
// neither on how long the member runs nor on what others send. The simulator checks that.
type Sizes struct {
	HeldMessages int // messages that are held until a write is durable
	Senders      int // while leading: members that have forwarded commands
	Addresses    int // that peers gave for themselves
	Handovers    int
	Leavers      int
	Fetches      int
}

// Sizes returns the present counts.
func (c *Core) Sizes() Sizes {
	s := Sizes{
		HeldMessages: len(c.heldMessages), Addresses: c.addresses.Len(), Handovers: len(c.handovers),
		Fetches: len(c.fetching),
	}
	if l := c.leading; l != nil {
		s.Senders, s.Leavers = l.forwarded.Sizes().Members, len(l.leavers)
	}
	return s
}
