// Package desk is the state of a help desk. It shows a listing, and three jobs that are too large for one command: a
// backfill, a purge and an import. Each has a file of its own, and docs/service/INDEXES.md explains the jobs.
package desk

import (
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Desk is the replicated state.
type Desk struct {
	Tickets typed.Map[int, Ticket]
	LastID  int

	// Backfilling is true while the backfill runs, and stays true after it, so that commands fill LowerMail.
	Backfilling bool
	// PurgeBefore makes the purge delete the tickets that were closed before this time.
	PurgeBefore time.Time
	// Imported counts the tickets that were imported from each source.
	Imported typed.Map[string, int]
}

// Ticket is a customer's request.
type Ticket struct {
	Title, Mail string
	// LowerMail is Mail in lower case. It is empty until the backfill has begun.
	LowerMail string
	// Status is "open" or "closed", and Since is when the ticket got that status.
	Status string
	Since  time.Time
}

// partSize is how many tickets one command of a job handles. Other writes wait for that command.
const partSize = 200

// App lists the commands, queries, indexes and alarms of the help desk.
var App = typed.New[Desk](typed.Isolated())

// Open adds a ticket, and returns its ID.
var Open = typed.Command(App, "open", func(d *Desk, e raft.Entry, t Ticket) (int, error) {
	return d.add(Ticket{Title: t.Title, Mail: t.Mail, Status: "open", Since: e.Time}), nil
})

func (d *Desk) add(t Ticket) (id int) {
	d.LastID++
	d.store(d.LastID, t)
	return d.LastID
}

func tickets(d *Desk) *typed.Map[int, Ticket] { return &d.Tickets }

// statusKey sorts the tickets by their status, and those of one status by their age.
type statusKey struct {
	Status string
	Since  time.Time
}

var byStatus = typed.Index[statusKey](App, "status", tickets, "Status, Since")
