// Package mistakes simulates a group whose operator makes mistakes: imports a backup on only one member, wipes several
// members, bootstraps the group again, mistypes addresses, or permanently shuts down removed machines.
//
// These mistakes fork the history, but package checkers assumes a single history. So this part of each seed runs in a
// separate simulated world. It uses the same members and message encoding, with simple disks and one command per
// entry, and checks the invariants that must hold across histories with different life IDs: see checks.go.
//
// The same world also runs a group that has an autopilot instead of an operator, and must never fork: see fleet.go.
package mistakes
