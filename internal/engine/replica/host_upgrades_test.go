package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/engine/view"
	"github.com/jraft-go/jraft/raft"
)

func TestLeaderlessGroupWithoutALifeIDGreetsItsPeersDuringAnUpgrade(t *testing.T) {
	table := liveness.New(0, liveness.Options{ElectionTimeout: time.Second, HeartbeatInterval: time.Second / 10})
	r := unstarted()
	r.opts.ID, r.opts.Version, r.links = "a", 1, table.Join("g")
	conf := raft.Configuration{Voters: []raft.Peer{{ID: "a", Addr: "a:1"}, {ID: "b", Addr: "b:1"}}}

	(&loop{replica: r}).gapsIn(&View{
		Status: &core.Status{Configuration: conf}, Leaderless: &view.Leaderless{}, At: time.Hour, ElectionTimeout: time.Second,
	})

	var out liveness.Output
	table.Tick(0, time.Time{}, liveness.Levels{}, &out)
	require.Len(t, out.Messages, 1)
	require.Equal(t, "b:1", out.Messages[0].Addr)
}
