// Package enumerate tests that a member's log and snapshots recover from every state that a power loss can leave on
// disk. It simulates a power loss before each operation that modifies the disk, once for each subset of the unsynced
// changes that could survive. The test is deterministic. For a more thorough run, which takes half a minute:
//
//	go -C test test ./enumerate -deep
//
// With -deep, every recovery is interrupted by a second power loss at each step; by default only some recoveries are.
// The flag also raises the number of unsynced changes for which all subsets are tried.
package enumerate
