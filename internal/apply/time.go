package apply

import "time"

// Time returns the latest time that the state machine has seen: in an entry, a snapshot or a backup.
func (a *Applier) Time() time.Time { return a.time }
