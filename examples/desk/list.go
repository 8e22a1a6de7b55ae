package desk

import (
	"strings"

	"github.com/jraft-go/jraft/typed"
)

// readme:begin

// Search asks for the tickets that have a status, and a text in their title.
type Search struct {
	Status, Text string
	Cursor       typed.Cursor // empty, or the Next or Prev of an earlier result
}

// Found is a page of tickets, and the number on all pages.
type Found struct {
	typed.Listing[int, Ticket]
	Total int `json:"total"`
}

// List returns a page of tickets, the newest first.
var List = typed.Query(App, "list", func(d *Desk, s Search) (Found, error) {
	newest := typed.Leading(statusKey{Status: s.Status}, 1).Reverse()
	matches := func(_ int, t Ticket) bool { return strings.Contains(t.Title, s.Text) }
	page, err := byStatus.List(d, newest, s.Cursor, 50, matches)
	return Found{page, byStatus.Count(d, newest, matches)}, err
})

// readme:end
