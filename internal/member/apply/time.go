package apply

import "time"

// Time returns the latest time that the state machine has seen, in an entry, snapshot or backup.
func (a *Applier) Time() time.Time { return a.time }

func (a *Applier) noteTime() {
	if a.NoteTime != nil {
		a.NoteTime(a.time)
	}
}
