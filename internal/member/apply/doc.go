// Package apply applies committed entries to the user's state machine, in log order and exactly once. An [Applier] does
// the work, and a [Runner] runs the Applier in the background.
package apply
