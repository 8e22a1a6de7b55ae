package explore

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
)

// census has the values that each field takes in keys. It shows which field makes a world large.
type census map[string]map[uint64]bool

var censusSeed = maphash.MakeSeed()

func (c census) note(field string, value []byte) {
	if c[field] == nil {
		c[field] = map[uint64]bool{}
	}
	c[field][maphash.Bytes(censusSeed, value)] = true
}

// String lists the fields that have several values, those with the most first.
func (c census) String() string {
	var b strings.Builder
	mostFirst := func(x, y string) int { return cmp.Or(len(c[y])-len(c[x]), cmp.Compare(x, y)) }
	for _, field := range slices.SortedFunc(maps.Keys(c), mostFirst) {
		if n := len(c[field]); n > 1 {
			fmt.Fprintf(&b, "%8d %s\n", n, field)
		}
	}
	return b.String()
}
