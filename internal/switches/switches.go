// Package switches turns single protections off, for one member or one client. Above all, test/protections does so to
// compare what callers get with and without them. The handover and the throttle have public switches,
// KeepSlowLeader and AllowOverload in node.Options.
package switches

// Off lists the protections that are turned off.
type Off struct {
	// Throttle makes every call of Apply enter the log, or the leader's queue of trials, at once and stay there.
	// Package node copies it from Options.AllowOverload.
	Throttle bool
	// SubmitWindow makes SubmitWait block only at the limits on pending commands.
	SubmitWindow bool
	// Pace makes package client take turns among the members however slowly they answer.
	Pace bool
	// SlowWarning keeps the warning about a slow machine out of a member's health report.
	SlowWarning bool
}

// Handle is embedded in node.Options and client.Transport. It adds nothing to their public APIs.
type Handle struct{ off Off }

func (h *Handle) switches() *Off { return &h.off }

// Of returns the switches of a struct that embeds a [Handle].
func Of(owner interface{ switches() *Off }) *Off { return owner.switches() }

// Chance is embedded in client.Transport, so that a test in another package can repeat the client's choice of members.
type Chance struct{ seed func(uint64) }

// NewChance returns a Chance for which [Seed] calls the given function.
func NewChance(seed func(uint64)) Chance { return Chance{seed} }

func (c *Chance) chance() *Chance { return c }

// Seed determines the random choices of a struct that embeds a [Chance]. Call it before the struct is used.
func Seed(owner interface{ chance() *Chance }, seed uint64) { owner.chance().seed(seed) }
