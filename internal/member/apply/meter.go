package apply

import "github.com/jraft-go/jraft/raft"

// applyMeasured is like [Applier.applySingly], but stops after as many commands as the Meter records at once.
func (a *Applier) applyMeasured(entries []raft.Entry, waiters []Waiter) {
	if a.Meter == nil {
		a.applySingly(entries, waiters)
		return
	}
	commands, limit := 0, min(len(entries), a.Meter.Stride())
	for commands < limit && isCommand(&entries[commands]) && entries[commands].Index > a.kept {
		commands++
	}
	if commands == 0 {
		a.applySingly(entries[:1], waiters)
		return
	}
	a.Meter.Begin(commands)
	a.applySingly(entries[:commands], waiters)
	a.Meter.End()
}
