package core

import (
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// withPeerDown returns a group that a leads, and whose member c is down. Its members keep 2 MiB for lagging peers.
func withPeerDown(t *testing.T, adjust func(*Options)) *cluster {
	c := newClusterOf(t, func(o *Options) {
		o.KeepsForLagging, o.TrailingEntries, o.TrailingBytes = true, 2, 2<<20
		if adjust != nil {
			adjust(o)
		}
	}, "a", "b", "c")
	c.elect("a")
	c.member("c").crash()
	return c
}

// writeAndSave commits commands of 128 KiB, and takes snapshots on a and b. It returns how many entries their logs have then.
func (c *cluster) writeAndSave(commands int) (kept [2]int) {
	for range commands {
		c.member("a").propose(strings.Repeat("x", 128<<10))
		c.settle()
	}
	c.pass(3 * testHeartbeat)
	for i, id := range []raft.PeerID{"a", "b"} {
		c.member(id).save()
		c.settle()
		kept[i] = len(c.member(id).stored)
	}
	return kept
}

func TestEntriesAreKeptUntilALaggingPeerHasThem(t *testing.T) {
	c := withPeerDown(t, nil)
	require.Equal(t, [2]int{6, 6}, c.writeAndSave(6))
	require.Equal(t, [2]int{12, 12}, c.writeAndSave(6))
	c.member("c").start()
	c.pass(testElection)
	require.Nil(t, c.member("c").install)
	require.Len(t, c.member("c").commands(), 12)
	require.Equal(t, [2]int{2, 2}, c.writeAndSave(1))
}

func TestEntriesForALaggingPeerAreBounded(t *testing.T) {
	for groups, want := range map[int64]int{1: 16, 4: 4} {
		c := withPeerDown(t, func(o *Options) { o.DurableGroups = func() int64 { return groups } })
		for _, kept := range c.writeAndSave(24) {
			require.InDelta(t, want, kept, 2)
		}
		require.Equal(t, [2]int{2, 2}, c.writeAndSave(1), "the peer needs a snapshot anyway")
	}
	c := withPeerDown(t, func(o *Options) { o.TrailingBytes = 0 })
	require.Equal(t, [2]int{2, 2}, c.writeAndSave(6), "without a bound, a dead peer would fill the disk")
}

func TestLaggingPeerDelaysNeitherExpiryNorAFullDisk(t *testing.T) {
	for _, free := range []func(*member){
		func(m *member) { m.Shed(m.c.now, math.MaxUint64) },
		func(m *member) { m.Room(m.c.now, BarelyFull) },
	} {
		c := withPeerDown(t, nil)
		c.writeAndSave(6)
		c.pass(testElection)
		for _, m := range []*member{c.member("a"), c.member("b")} {
			free(m)
			require.Equal(t, m.Covered()+1, m.log.First())
		}
	}
}

func TestEntriesAreKeptForALaggingPeerWhoseInstallIsInterrupted(t *testing.T) {
	c, a := compacted(t)
	a.SetRetention(c.now, Retention{KeepsForLagging: true, TrailingBytes: 2 << 20})
	installing := c.member("c").install.Meta.Last
	c.member("c").crash()
	c.pass(12 * testElection)
	c.writeAndSave(2)
	require.Equal(t, installing.Index, a.base.Index)
}
