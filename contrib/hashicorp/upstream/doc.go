// Package raft re-exports the original hashicorp/raft for use within this module. Programs don't import it.
//
// It exists for programs whose go.mod replaces hashicorp/raft with this module. In such a build, importing
// hashicorp/raft directly would make this module import itself. The program therefore adds a second replace directive,
// which points this package at the original library.
package raft
