package placement

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

func TestRetryWatch(t *testing.T) {
	copied := func(snapshot raft.Index, bytes int64) balance.CatchUp {
		return balance.CatchUp{Snapshot: snapshot, Bytes: bytes, Total: 100}
	}
	restored := func(bytes int64) balance.CatchUp { return balance.CatchUp{Restored: bytes} }
	for name, c := range map[string]struct {
		reports []balance.CatchUp
		retries bool
	}{
		"a queued copy":                    {[]balance.CatchUp{copied(1, 0), copied(1, 0), copied(1, 0)}, false},
		"newer snapshots of the same size": {[]balance.CatchUp{copied(1, 90), copied(2, 50), copied(3, 9), copied(4, 0)}, false},
		"a copy, and then a restore":       {[]balance.CatchUp{copied(1, 100), {}, restored(1), {Restored: 1, Index: 1}}, false},
		"one restart during a restore":     {[]balance.CatchUp{restored(90), restored(1), restored(2)}, false},
		"restarts that get further":        {[]balance.CatchUp{restored(50), restored(1), restored(60), restored(1)}, false},
		"a crash in every restore":         {[]balance.CatchUp{restored(50), restored(1), restored(50), restored(1), restored(2)}, true},
		"a crash at the same entry":        {[]balance.CatchUp{{Index: 9}, {Index: 1}, {Index: 9}, {Index: 2}}, true},
		"a store that fails":               {[]balance.CatchUp{copied(1, 9), {Snapshot: 2, Bytes: 5, Total: 200, Failure: "full"}}, true},
		"a store that has room again":      {[]balance.CatchUp{{Snapshot: 1, Bytes: 5, Total: 100, Failure: "full"}, copied(1, 9)}, false},
		"a copy that keeps starting over":  {[]balance.CatchUp{copied(1, 40), copied(1, 0), copied(1, 40), copied(1, 9)}, true},
	} {
		var w retryWatch
		var err error
		for _, report := range c.reports {
			err = w.note(report)
		}
		require.Equal(t, c.retries, err != nil, name)
	}
}
