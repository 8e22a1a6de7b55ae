//go:build !purego

package prefetch

// load issues a prefetch instruction for each cache line in spans. A prefetch never faults, whatever the address.
//
//go:noescape
func load(spans []span)

// loadNear is like load for one range, but loads it into the first level of the cache.
func loadNear(from, bytes uintptr)
