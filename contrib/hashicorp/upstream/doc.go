// Package raft is this module's indirection for importing the original hashicorp/raft. Programs don't import it.
//
// Normally the package consists of aliases for the original's names. If a program's go.mod replaces hashicorp/raft with
// this module, the aliases would refer back to this module. Such a program therefore needs a second replace directive,
// which replaces this package with the original.
package raft
