package desk

import (
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// unfilled has the tickets that still lack the new field.
var unfilled = typed.Index[time.Time](App, "unfilled", tickets, "Since", typed.Where("Mail"), typed.Where("!LowerMail"))

func (d *Desk) nextBackfill() time.Time {
	if d.Backfilling {
		for range unfilled.Range(d, typed.Range[time.Time]{}) {
			return time.Unix(0, 0) // overdue
		}
	}
	return time.Time{}
}

func (d *Desk) backfill(raft.Entry) {
	part, _ := unfilled.List(d, typed.Range[time.Time]{}, "", partSize) // fails only for a bad cursor or limit
	for i, t := range part.Items {
		d.store(part.Keys[i], t)
	}
}

// store is how every command writes a ticket, so that the new field is either empty or up to date.
func (d *Desk) store(id int, t Ticket) {
	t.LowerMail = ""
	if d.Backfilling {
		t.LowerMail = strings.ToLower(t.Mail)
	}
	d.Tickets.Set(id, t)
}

var _ = typed.Alarm(App, "backfill", (*Desk).nextBackfill, (*Desk).backfill, typed.Since(2))

// SetBackfill starts or pauses the backfill.
var SetBackfill = typed.Command(App, "set-backfill", func(d *Desk, _ raft.Entry, on bool) (struct{}, error) {
	d.Backfilling = on
	return struct{}{}, nil
}, typed.Since(2))

// LeftToBackfill shows the progress.
var LeftToBackfill = typed.Query(App, "left-to-backfill", func(d *Desk, _ struct{}) (int, error) {
	return unfilled.Count(d, typed.Range[time.Time]{}), nil
})
