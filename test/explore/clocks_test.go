package explore

import "time"

// Time passes on two scales. A conversation takes a few heartbeat intervals, which is as good as no
// time. Everything else takes a multiple of the grain.
//
// In most worlds each member has a clock of its own, because safety must not rest on clocks. That
// of a leader stands still between steps, and that of every other member leaps: whatever the member
// waits for is overdue when it next takes part in a step. In a world with leases all members have
// the same time, and a step of its own moves it on by one grain.
const (
	heartbeatInterval = 10 * time.Millisecond
	electionTimeout   = 100 * time.Second
	grain             = electionTimeout / 2
	leap              = 25 * electionTimeout

	// epoch is when clocks start. No duration, index or counter is near it, so an instant can be told
	// by its value in whichever field it is.
	epoch = time.Duration(1 << 55)
)

func isInstant(n uint64) bool { return n >= uint64(epoch/2) && n < uint64(2*epoch) }

// grainsUntil returns how many grains must pass until an instant is reached. All that is an
// election timeout ago, or longer, counts as equally old.
func grainsUntil(instant, now time.Duration) int64 {
	const conversations = electionTimeout / 100 // all of a run take less
	ahead := max(instant-now-conversations, -electionTimeout) + electionTimeout
	return int64((ahead+grain-1)/grain - electionTimeout/grain)
}

// coarse rounds a duration up to grains, and to no more than five election timeouts. It leaves an
// instant as it is.
func coarse(d time.Duration) uint64 {
	if isInstant(uint64(d)) {
		return uint64(d)
	}
	return uint64((min(d, 5*electionTimeout) + grain - 1) / grain)
}

// nextStepAt returns what the member's clock shows at its next step.
func (m *machine) nextStepAt() time.Duration {
	if m.options.leases || m.leads() {
		return m.now
	}
	return m.now + leap
}

// isDue reports whether the member's timer may fire now.
func (m *machine) isDue() bool {
	return !m.options.leases || grainsUntil(m.deadline(), m.now) <= 0
}
