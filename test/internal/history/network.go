package history

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/transport"
)

// soundLink is a link without faults.
var soundLink = transport.Link{DelayMin: time.Millisecond, DelayMax: 20 * time.Millisecond}

// setLinks replaces the faults of all links.
func (r *run) setLinks(bad bool, link func(from, to *machine) transport.Link) {
	r.badLinks, r.flawed = bad, map[[2]*machine]transport.Link{}
	for _, from := range r.machines {
		r.markChanged(from)
		for _, to := range r.machines {
			if from == to {
				continue
			}
			l := link(from, to)
			r.system.Network().SetLink(from.Addr, to.Addr, l)
			if l != soundLink {
				r.flawed[[2]*machine{from, to}] = l
			}
		}
	}
}

// between returns the network links between two machines, in either direction, that have injected faults.
func (r *run) between(a, b *machine) (links []transport.Link) {
	for _, ends := range [][2]*machine{{a, b}, {b, a}} {
		if l, flawed := r.flawed[ends]; flawed {
			links = append(links, l)
		}
	}
	return links
}

func (r *run) healLinks() {
	if r.badLinks {
		r.logf("the links are sound")
		r.setLinks(false, func(_, _ *machine) transport.Link { return soundLink })
	}
}

// cutLinks cuts some links, in the direction from one machine to the other. Senders either notice
// that at once, or wait in vain.
func (r *run) cutLinks(d dice, cut func(from, to *machine) bool) {
	dead, list := pick(d, []transport.Link{{Cut: true}, {Drop: 1}}), []string{}
	r.setLinks(true, func(from, to *machine) transport.Link {
		if !cut(from, to) || from.gone || to.gone {
			return soundLink
		}
		list = append(list, string(from.ID+">"+to.ID))
		return dead
	})
	r.logf("cut %v, noticed at once: %t", list, dead.Cut)
}

func (r *run) splitOff(side []*machine, d dice) {
	r.cutLinks(d, func(from, to *machine) bool {
		return slices.Contains(side, from) != slices.Contains(side, to)
	})
}

func (r *run) split(d dice) bool {
	r.splitOff(filter(r.machines, func(*machine) bool { return d.oneIn(2) }), d)
	return true
}

// cutOneWay cuts all outgoing or all incoming links of a machine, or random links in one direction.
func (r *run) cutOneWay(d dice) bool {
	_, m := r.pickTarget(d)
	r.cutLinks(d, pick(d, []func(from, to *machine) bool{
		func(from, _ *machine) bool { return from == m },
		func(_, to *machine) bool { return to == m },
		func(_, _ *machine) bool { return d.oneIn(5) },
	}))
	return true
}

// garble loses, delays, repeats and reorders messages on all links.
func (r *run) garble(d dice) bool {
	l := soundLink
	l.Drop, l.Duplicate, l.Reorder = pick(d, []float64{0, .03, .15}), .3*d.Float64(), .2*d.Float64()
	l.DelayMax += d.upTo(400 * time.Millisecond)
	r.logf("all links are %+v", l)
	r.setLinks(true, func(_, _ *machine) transport.Link { return l })
	return true
}

// freeze delays a machine's messages and blocks its state machines, as if the process were paused.
func (r *run) freeze(d dice) bool {
	_, m := r.pickTarget(d)
	if m == nil || !m.runs() {
		return false
	}
	late := time.Second + d.upTo(7*time.Second)
	r.logf("freeze %s for %v", m.ID, late)
	m.frozenUntil = time.Now().Add(late)
	r.setLinks(true, func(from, to *machine) transport.Link {
		if from == m || to == m {
			return transport.Link{DelayMin: late, DelayMax: late}
		}
		return soundLink
	})
	r.pause(late / 2)
	r.healLinks()
	// The fault lasts until the machine's last delayed message has arrived.
	m.changed = m.changed.Add(late)
	return true
}

// cutOneLink cuts one network link of a healthy cluster, and checks that every machine, even a newly joined one, still
// serves every group. It prefers the links of leaders and new machines.
func (r *run) cutOneLink(d dice) bool {
	if !r.settle() {
		return false
	}
	g, b := r.pickTarget(d)
	if g == nil {
		return false
	}
	a, both := r.leaderOf(r.directory), d.oneIn(2)
	if a == nil || d.oneIn(3) {
		a = r.anywhere(d)
	}
	if leader := r.leaderOf(g); leader != nil && leader != a {
		b = leader
	}
	joiner := d.oneIn(3) && r.addMachine(d)
	if joiner {
		b = r.machines[len(r.machines)-1]
	}
	if d.oneIn(3) {
		a, b = b, a
	}
	r.cutLinks(d, func(from, to *machine) bool {
		return (from == a && to == b) || (both && from == b && to == a)
	})
	if !joiner && !d.oneIn(3) {
		r.addMachine(d)
	}
	r.pause(d.upTo(verdictDelay))
	r.checkServed(filter(r.machines, (*machine).serves))
	return a != b
}
