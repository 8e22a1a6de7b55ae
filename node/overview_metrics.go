package node

// Metrics returns the sums over all members that the Host has run, also those that have ended, so
// no count ever falls. SinceSnapshot is 0. Like [Host.Status] it wakes no group.
func (h *Host) Metrics() Metrics {
	var sum metrics
	h.mu.RLock()
	defer h.mu.RUnlock()
	sum.include(&h.ended)
	for _, g := range h.groups {
		if g.node == nil {
			continue
		}
		select {
		case <-g.node.closed: // it is in h.ended
		default:
			sum.include(&g.node.metrics)
		}
	}
	return sum.load(h)
}

func (m *metrics) include(other *metrics) {
	m.commit.include(&other.commit)
	m.apply.include(&other.apply)
	m.read.include(&other.read)
	m.snapshot.include(&other.snapshot)
	m.elections.Add(other.elections.Load())
	m.leaderChanges.Add(other.leaderChanges.Load())
	m.appliedBytes.Add(other.appliedBytes.Load())
	for i := range m.failed {
		m.failed[i].Add(other.failed[i].Load())
	}
}

func (h *histogram) include(other *histogram) {
	h.sum.Add(other.sum.Load())
	for i := range h.counts {
		if n := other.counts[i].Load(); n > 0 {
			h.counts[i].Add(n)
		}
	}
}
