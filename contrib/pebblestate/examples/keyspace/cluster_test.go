package main

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// startCluster runs processes on a network in memory until the test ends, and creates two groups.
func startCluster(t *testing.T, addrs ...string) (processes []*cluster.Cluster) {
	network := transport.NewNetwork(1)
	for i, addr := range addrs {
		link := network.Transport(addr)
		c, err := cluster.Start(t.Context(), node.HostOptions{
			ID: raft.PeerID(fmt.Sprint("n", i+1)), Dir: t.TempDir(), Transport: link, Logger: slog.New(slog.DiscardHandler),
		}, app, cluster.Options{Seeds: addrs, Replicas: min(len(addrs), 3), Admit: autopilot.AdmitAll})
		require.NoError(t, err)
		t.Cleanup(func() {
			require.NoError(t, c.Stop(context.Background()))
			link.Close()
		})
		processes = append(processes, c)
	}
	usual := *groups
	t.Cleanup(func() { *groups = usual })
	*groups = 2
	for i := range *groups {
		require.NoError(t, processes[0].Create(t.Context(), groupName(i)))
	}
	return processes
}

func TestKeyOutlivesAProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		processes := startCluster(t, "n1:1", "n2:1", "n3:1", "n4:1") // more processes than replicas
		_, err := put.Do(t.Context(), processes[0].Group(groupOf("a")), []record{{"a", "Ada"}}, typed.Key("put-1"))
		require.NoError(t, err)

		require.NoError(t, processes[0].Stop(t.Context()))

		for _, c := range processes[1:] {
			value, err := get.Do(t.Context(), c.Group(groupOf("a")), "a")
			require.NoError(t, err)
			require.Equal(t, "Ada", value)
		}
	})
}

func TestKeysKeepTheirGroups(t *testing.T) {
	// The check value of CRC-32 is 0xcbf43926.
	require.Equal(t, "38-of-64", groupOf("123456789"))
}

func TestSimilarKeysAreSpreadEvenly(t *testing.T) {
	counts := map[string]int{}
	for i := range 64_000 {
		counts[groupOf(fmt.Sprint("user-", i))]++
	}
	for i := range *groups {
		require.InDelta(t, 1000, counts[groupName(i)], 150)
	}
}
