// Package routine checks that the protections against copies and recycled addresses never stop a group whose operator follows
// the manual.
//
// A seed is one year of a group, on real members in virtual time. It draws how the group began, the kind of its addresses, how
// the operator keeps Options.Peers, and whether the members run in Hosts. It then draws replacements, moves, lost disks, learners
// and power cuts. Every majority that runs must elect a leader, and keep all acknowledged writes. An emptied member must return,
// or say what to set and then return.
//
//	go -C test test ./routine -run TestYears                         # a few years, as in .ci/run
//	go -C test test ./routine -run TestYears -years 500              # as in .ci/run nightly
//	JRAFT_TEST_LOG=1 go -C test test ./routine -v -years 1 -from 17  # one year, with the members' logs
//
// Go chooses the order of goroutines, and the members draw their own timeouts. So repeat a year with -count if its failure does
// not recur.
package routine
