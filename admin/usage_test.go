package admin

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
)

func TestUsageListsTheSlowestCallsFirst(t *testing.T) {
	m := node.Metrics{
		LastBackup: time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC),
		Commands:   map[string]node.CallMetrics{"put": {Calls: 10_000, Time: 10 * time.Second}, "unused": {}},
		Queries:    map[string]node.CallMetrics{"report": {Calls: 2, Time: 3 * time.Second}},
	}
	text, err := json.Marshal(usageOf(&m))
	require.NoError(t, err)
	require.JSONEq(t, `{"last_backup": "2030-01-02T03:04:05Z", "slowest_calls": [
		{"name": "report", "kind": "query", "calls": 2, "mean_seconds": 1.5},
		{"name": "put", "kind": "command", "calls": 10000, "mean_seconds": 0.001}]}`, string(text))

	for i := range 100 {
		m.Commands[fmt.Sprint("fast-", i)] = node.CallMetrics{Calls: 1}
	}
	calls := usageOf(&m).SlowestCalls
	require.Len(t, calls, maxSlowestCalls)
	require.Equal(t, "report", calls[0].Name)
}
