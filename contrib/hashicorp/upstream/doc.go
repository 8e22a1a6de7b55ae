// Package raft is how this module reaches hashicorp/raft. Programs don't import it.
//
// A program that puts this module in the place of hashicorp/raft gives the original the path of
// this package, with a second replace line. For all others these aliases stand in.
package raft
