//go:build !purego

package prefetch

// load issues a prefetch instruction for each cache line in spans. A prefetch never faults, whatever the address.
//
//go:noescape
func load(spans []span)
