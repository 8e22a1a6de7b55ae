// Package mistakes simulates a group whose operator makes mistakes: imports a backup on only one member, wipes several
// members, bootstraps the group again, mistypes addresses, or permanently shuts down removed machines.
//
// Such mistakes can fork the group's log, but package checkers assumes a single committed log. So this package has its
// own simulation, with the production members and message encoding, simple disks, and one command per entry. checks.go
// has the invariants that must hold even across forks.
//
// The package also simulates a group that the autopilot manages instead of an operator, and that must never fork: see
// fleet.go.
package mistakes
