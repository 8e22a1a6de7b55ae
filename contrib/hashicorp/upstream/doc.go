// Package raft is how this module reaches hashicorp/raft. Programs don't import it.
//
// A program that replaces hashicorp/raft with this module uses a second replace line to give the original the path of
// this package. All other programs reach the original through these aliases.
package raft
