// Package enumerate tests the disk of one member, log and snapshots together, against every state
// that a loss of power can leave: before each operation that changes something, with each subset of
// the changes that are not synced. Nothing is random, so the test always gives the same result.
//
//	go -C test test ./enumerate -deep
//
// adds a second loss of power at each step of every recovery, not only of some, and tries larger
// sets of changes completely. That takes half a minute.
package enumerate
