// Package apply applies committed entries to the user's state machine, in log order and each once.
// An [Applier] does that; a [Runner] runs it in a goroutine of its own.
package apply
