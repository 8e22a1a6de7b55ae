//go:build !purego

package prefetch

// load issues a prefetch instruction for each line. That never faults, whatever the address.
//
//go:noescape
func load(spans []span)
