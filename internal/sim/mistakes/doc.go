// Package mistakes simulates a group whose operator makes mistakes: imports one member, empties
// several, founds the group again, mistypes addresses, takes removed machines away for good.
//
// These mistakes fork the history, and package checkers knows only one. So this part
// of each seed has a world of its own. It runs the same members over the same encoding, with plain
// disks and one command per entry, and checks what must hold across lives: see checks.go.
//
// The same world also runs a group with no operator at all, which must never fork: see fleet.go.
package mistakes
