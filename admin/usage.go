package admin

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/node"
)

// maxSlowestCalls keeps the status small, however many commands and queries a program has.
const maxSlowestCalls = 10

func usageOf(m *node.Metrics) adminjson.Usage {
	var calls []adminjson.Call
	add := func(kind string, byName map[string]node.CallMetrics) {
		for name, c := range byName {
			if c.Calls > 0 {
				mean := c.Time / time.Duration(c.Calls)
				calls = append(calls, adminjson.Call{Name: name, Kind: kind, Calls: c.Calls, MeanSeconds: mean.Seconds()})
			}
		}
	}
	add("command", m.Commands)
	add("query", m.Queries)
	slices.SortFunc(calls, func(a, b adminjson.Call) int {
		return cmp.Or(cmp.Compare(b.MeanSeconds, a.MeanSeconds), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return adminjson.Usage{LastBackup: m.LastBackup, ArchiveSince: m.ArchiveSince, SlowestCalls: calls[:min(len(calls), maxSlowestCalls)]}
}
