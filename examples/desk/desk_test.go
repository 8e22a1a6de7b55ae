package desk

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

const oldTickets = 4*partSize + 10

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func closedAt(id int) time.Time { return time.Unix(int64(id), 0).UTC() }

// export returns the stream of the closed tickets with the IDs from 1 to oldTickets.
func export() (all []byte) {
	for id := 1; id <= oldTickets; id++ {
		t := Ticket{Title: fmt.Sprint(id), Mail: fmt.Sprint("User", id), Status: "closed", Since: closedAt(id)}
		all = append(all, must(json.Marshal(t))...)
	}
	return all
}

// start returns a group, and one of its followers. Each write takes time, so that a test can interrupt a job.
func start(t *testing.T) (*rafttest.Group, *node.Node) {
	g := rafttest.New(t, 3, App.NewMachine)
	follower := g.Node(map[raft.PeerID]raft.PeerID{"n1": "n2", "n2": "n3", "n3": "n1"}[g.Leader()])
	time.Sleep(2 * time.Second) // the members agree on the version
	g.SlowDisk(10 * time.Millisecond)
	return g, follower
}

func startWithTickets(t *testing.T) (*rafttest.Group, *node.Node) {
	g, n := start(t)
	require.NoError(t, Import(t.Context(), n, "old", bytes.NewReader(export()), func(int) {}))
	return g, n
}

// listAll returns the tickets with a status by their IDs.
func listAll(t *testing.T, n *node.Node, status string) map[int]Ticket {
	all := map[int]Ticket{}
	for s, more := (Search{Status: status}), true; more; more = s.Cursor != "" {
		found := must(List.Do(t.Context(), n, s))
		for i, id := range found.Keys {
			all[id] = found.Items[i]
		}
		s.Cursor = found.Next
	}
	return all
}

// failOver crashes the leader in the middle of a job of the given size, opens a ticket, and lets the job end.
func failOver(t *testing.T, g *rafttest.Group, n *node.Node, progress *typed.QueryOf[struct{}, int], size int) {
	for left, err := range progress.Watch(t.Context(), n, struct{}{}) {
		require.NoError(t, err)
		if left < size {
			require.Greater(t, left, partSize)
			break
		}
	}
	g.Crash(g.Leader())
	must(Open.Do(t.Context(), n, Ticket{Mail: "Late"}, typed.Key("late")))
	time.Sleep(time.Second)
	require.Zero(t, must(progress.Do(t.Context(), n, struct{}{})))
}

func TestListFiltersCountsAndGoesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n := startWithTickets(t)
		must(Open.Do(t.Context(), n, Ticket{Title: "7"}))
		list := func(c typed.Cursor) Found { return must(List.Do(t.Context(), n, Search{"closed", "7", c})) }

		first := list("")
		second := list(first.Next)

		require.Equal(t, 234, first.Total)
		require.Equal(t, []int{807, 799, 798}, first.Keys[:3])
		require.Equal(t, 750, second.Keys[0])
		require.Equal(t, first, list(second.Prev))
	})
}

func TestBackfillSurvivesAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, n := startWithTickets(t)
		must(Open.Do(t.Context(), n, Ticket{Title: "without an address"}))
		require.Equal(t, oldTickets, must(LeftToBackfill.Do(t.Context(), n, struct{}{})))

		must(SetBackfill.Do(t.Context(), n, true))
		failOver(t, g, n, LeftToBackfill, oldTickets)

		for status, want := range map[string]int{"open": 2, "closed": oldTickets} {
			all := listAll(t, n, status)
			require.Len(t, all, want)
			for _, ticket := range all {
				require.Equal(t, strings.ToLower(ticket.Mail), ticket.LowerMail)
			}
		}
	})
}

// Otherwise a unique index of the new field would accept a duplicate, and then refuse the alarm for ever.
func TestCommandsFillTheNewFieldOnceTheBackfillHasBegun(t *testing.T) {
	for backfilling, want := range map[bool]string{false: "", true: "ann"} {
		d := Desk{Backfilling: backfilling}
		id := d.add(Ticket{Mail: "Ann", LowerMail: "stale"})
		stored, _ := d.Tickets.Get(id)
		require.Equal(t, want, stored.LowerMail)
	}
}

func TestPurgeSurvivesAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, n := startWithTickets(t)

		must(SetPurge.Do(t.Context(), n, closedAt(oldTickets)))
		failOver(t, g, n, LeftToPurge, oldTickets-1)

		require.Equal(t, []int{oldTickets}, must(List.Do(t.Context(), n, Search{Status: "closed"})).Keys)
		require.Len(t, listAll(t, n, "open"), 1)
	})
}

func TestImportSurvivesAFailoverAndContinuesAfterAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, n := start(t)
		stream := export()
		var progress []int
		note := func(done int) { progress = append(progress, done) }

		failed := make(chan error)
		go func() { failed <- Import(t.Context(), n, "old", bytes.NewReader(stream[:len(stream)-1]), note) }()
		time.Sleep(15 * time.Millisecond)
		g.Crash(g.Leader())
		require.EqualError(t, <-failed, "ticket 810: unexpected EOF")
		require.NoError(t, Import(t.Context(), n, "old", bytes.NewReader(stream), note))

		require.Equal(t, []int{200, 400, 600, 800, 800, 810}, progress)
		all := listAll(t, n, "closed")
		require.Len(t, all, oldTickets)
		for id, ticket := range all {
			require.Equal(t, fmt.Sprint(id), ticket.Title)
		}
		_, err := importPart.Do(t.Context(), n, part{Source: "old", Offset: oldTickets + 1})
		require.ErrorContains(t, err, "run the import again")
	})
}

func TestReleaseIsCompatible(t *testing.T) { rafttest.Schema(t, App, "testdata/schema.txt") }

func TestImportKeepsTheTextOrRefusesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n := start(t)
		run := func(file string) error { return Import(t.Context(), n, "file", strings.NewReader(file), func(int) {}) }
		for file, want := range map[string]string{
			"{\"Title\": \"caf\xe9\"}": "not UTF-8",
			"\xff\xfe{\x00}\x00":       "not UTF-8",
			`{"Subject": "café"}`:      `ticket 1: json: unknown field "Subject"`,
			`{"Status": "Open"}`:       `its status is "Open"`,
			`{"Status": "open"} null`:  "ticket 2: it is not a JSON object",
		} {
			require.ErrorContains(t, run(file), want)
		}
		require.NoError(t, run("\ufeff"+`{"Status": "open", "Title": "café"}`+"\r\n"))
		require.Equal(t, "café", must(List.Do(t.Context(), n, Search{Status: "open"})).Items[0].Title)
	})
}
