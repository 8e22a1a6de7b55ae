// Package catalogue holds package rafttest to its promises. It has state machines in different styles, which all follow
// the same rules, and the bugs that the manual says rafttest finds. Each correct state machine must pass each check. Each
// bug must be found in each style that can have it, with a message that names no other cause.
//
// A commit must pass a sample. This command runs all cases, and prints their table:
//
//	go -C test test ./catalogue -run TestCatalogue -all-cases -v -timeout 0 | grep '|'
package catalogue
