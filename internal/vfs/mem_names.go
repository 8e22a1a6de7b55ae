package vfs

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// memNames is the content of an in-memory directory. It has the entries that survive a power loss, the entries that
// readers see, and the ordered list of unsynced changes.
type memNames struct {
	durable, now map[string]*memNode
	pending      []nameChange
}

// nameChange is an unsynced change to a directory. It creates the entry named "to", removes the entry named "from", or
// does both for a rename.
type nameChange struct {
	from, to string
	node     *memNode
}

func applyName(names *map[string]*memNode, c nameChange) {
	if *names == nil {
		*names = map[string]*memNode{}
	}
	if c.from != "" {
		delete(*names, c.from)
	}
	if c.to != "" {
		(*names)[c.to] = c.node
	}
}

func (d *memNames) step(c nameChange) {
	applyName(&d.now, c)
	d.pending = append(d.pending, c)
}

func (d *memNames) add(name string, n *memNode) { d.step(nameChange{to: name, node: n}) }

func (d *memNames) remove(name string) { d.step(nameChange{from: name}) }

func (d *memNames) rename(from, to string, n *memNode) {
	d.step(nameChange{from: from, to: to, node: n})
}

func (d *memNames) sync() {
	for _, c := range d.pending {
		applyName(&d.durable, c)
	}
	d.pending = d.pending[:0]
}

// crash keeps a prefix of the changes that are not synced, like a journaling file system.
func (d *memNames) crash(keep Keep, rng *rand.Rand) {
	left := 0
	switch {
	case keep == KeepAll:
		left = len(d.pending)
	case keep == KeepSome && len(d.pending) > 0:
		left = rng.IntN(len(d.pending) + 1)
	}
	for _, c := range d.pending[:left] {
		applyName(&d.durable, c)
	}
	d.pending = nil
	d.now = maps.Clone(d.durable)
}

// crash simulates a power loss in n and its descendants. It visits them in the order of their names, so that the same
// random source gives the same outcome.
func (n *memNode) crash(keep Keep, rng *rand.Rand) {
	if n.names == nil {
		n.memContent.crash(keep, rng)
		return
	}
	n.names.crash(keep, rng)
	for _, name := range slices.Sorted(maps.Keys(n.names.now)) {
		n.names.now[name].crash(keep, rng)
	}
}
