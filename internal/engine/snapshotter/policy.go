package snapshotter

import (
	"fmt"

	"github.com/jraft-go/jraft/snapshot"
)

// CheckPolicy validates p. For each invalid field, it calls the callback with the field's name, its value, and a
// description of the allowed values.
func CheckPolicy(p snapshot.Policy, bad func(field string, value any, need string)) {
	if p.Every < 0 {
		bad("Snapshot.Every", p.Every, "0 or more")
	}
	if p.Keep < 1 {
		bad("Snapshot.Keep", p.Keep, "at least 1")
	}
	if p.BytesPerSecond != 0 && p.BytesPerSecond < MinBytesPerSecond {
		bad("Snapshot.BytesPerSecond", p.BytesPerSecond,
			fmt.Sprintf("at least %d, or negative for no limit", MinBytesPerSecond))
	}
}

// SetPolicy replaces the snapshot policy. p must have its defaults filled in. bytesPerSecond limits snapshot transfers,
// including those in progress. Zero selects an adaptive rate.
func (s *Snapshotter) SetPolicy(p snapshot.Policy, bytesPerSecond int64) {
	s.server.limit.set(bytesPerSecond)
	s.installer.limit.set(bytesPerSecond)
	s.saver.mu.Lock()
	s.saver.schedule.SetPolicy(p)
	s.saver.mu.Unlock()
	s.saver.wakeUp()
}
