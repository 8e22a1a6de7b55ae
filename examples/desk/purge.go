package desk

import (
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// readme:begin

func (d *Desk) purgeable() typed.Range[statusKey] {
	limit := statusKey{Status: "closed", Since: d.PurgeBefore}
	return typed.Leading(limit, 1).Before(limit)
}

func (d *Desk) nextPurge() time.Time {
	for range byStatus.Range(d, d.purgeable()) {
		return time.Unix(0, 0) // overdue
	}
	return time.Time{}
}

func (d *Desk) purge(raft.Entry) {
	part, _ := byStatus.List(d, d.purgeable(), "", partSize) // fails only for a bad cursor or limit
	for _, id := range part.Keys {
		d.Tickets.Delete(id)
	}
}

var _ = typed.Alarm(App, "purge", (*Desk).nextPurge, (*Desk).purge, typed.Since(2))

// SetPurge starts to delete the tickets that were closed before a time. The zero time stops that.
var SetPurge = typed.Command(App, "set-purge", func(d *Desk, _ raft.Entry, before time.Time) (struct{}, error) {
	d.PurgeBefore = before
	return struct{}{}, nil
}, typed.Since(2))

// LeftToPurge shows the progress.
var LeftToPurge = typed.Query(App, "left-to-purge", func(d *Desk, _ struct{}) (int, error) {
	return byStatus.Count(d, d.purgeable()), nil
})

// readme:end
