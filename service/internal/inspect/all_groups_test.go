package inspect

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// chainDisk has small segments, and room for an archive, whatever the real disk has.
type chainDisk struct{ vfs.FS }

func (chainDisk) Free(string) (int64, error) { return 1 << 40, nil }
func (chainDisk) SegmentBytes() int64        { return 64 << 10 }

// chain is a cluster of shops, in a bubble.
type chain struct {
	*shopApp
	t        *testing.T
	network  *transport.Network
	replicas int
	up       []*cluster.Cluster
	dirs     []any
	links    []io.Closer
	// trailing is Snapshot.TrailingEntries.
	trailing int
}

func newChain(t *testing.T, replicas, processes int) *chain {
	c := &chain{shopApp: newShop(), t: t, network: transport.NewNetwork(1), replicas: replicas, trailing: 1}
	c.grow(processes)
	return c
}

func (c *chain) grow(processes int) {
	for range processes {
		id, dir := fmt.Sprint("n", len(c.up)+1), c.t.TempDir()
		c.t.Cleanup(vfs.Mount(dir, chainDisk{vfs.OS()}))
		link := c.network.Transport(id + ":1")
		p, err := cluster.Start(c.t.Context(), node.HostOptions{ID: raft.PeerID(id), Cluster: "shops", Dir: dir, Transport: link, Logger: quiet},
			c.App, cluster.Options{Seeds: []string{"n1:1", "n2:1", "n3:1"}[:c.replicas], Replicas: c.replicas, Admit: autopilot.AdmitAll,
				Configure: func(_ string, o *node.Options) { o.ArchiveAge, o.Snapshot.TrailingEntries = 24*time.Hour, c.trailing }})
		require.NoError(c.t, err)
		c.t.Cleanup(func() {
			require.NoError(c.t, p.Stop(context.Background()))
			link.Close()
		})
		c.up, c.dirs, c.links = append(c.up, p), append(c.dirs, dir), append(c.links, link)
	}
	time.Sleep(20 * time.Second)
}

// stock adds an item to groups, and returns a time between those commands and the next ones.
func (c *chain) stock(item string, names ...string) string {
	for _, name := range names {
		require.NoError(c.t, c.up[0].Create(c.t.Context(), name))
		_, err := c.add.Do(c.t.Context(), c.up[0].Group(name), item, typed.Key(item+time.Now().String()))
		require.NoError(c.t, err)
	}
	time.Sleep(2 * time.Second)
	return formatTime(time.Now().Add(-time.Second))
}

// kill stops the processes without the elections that would add an entry to every log.
func (c *chain) kill() {
	for _, link := range c.links {
		link.Close()
	}
	for _, p := range c.up {
		require.NoError(c.t, p.Stop(c.t.Context()))
	}
}

func (c *chain) inspectAll(verb string, args ...any) output {
	return c.inspect(slices.Concat([]any{verb}, c.dirs, args)...)
}

// differences returns the group, the key and the kind of each line that --minus has printed.
func (o output) differences(t *testing.T) (all []string) {
	t.Helper()
	require.NoError(t, o.err, o.stderr)
	for text := range strings.Lines(o.stdout) {
		var l struct{ Group, Key, Other string }
		require.NoError(t, json.Unmarshal([]byte(text), &l))
		all = append(all, l.Group+" "+l.Key+" "+l.Other)
	}
	return all
}

func TestAllGroupsWhenNoProcessHasAll(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c, file := newChain(t, 1, 2), filepath.Join(t.TempDir(), "before")
		before := c.stock("tea", "..", "A", "a", "quiet")
		after := c.stock("tea", "..", "A", "a", "young")
		c.stock("gin", "a")
		c.kill()
		changed := []string{".. tea different", "A tea different", "a tea different"}

		require.Equal(t, changed, c.inspectAll("state", "--before", before, "--minus", after).differences(t))
		require.Equal(t, append(changed, "young tea absent"), c.inspectAll("state", "--before", after, "--minus", before).differences(t))
		require.Contains(t, c.inspectAll("state", "--before", before, "--minus", "2100-01-01T00:00:00Z").stderr, "warning: all logs end")
		log := c.inspectAll("log", "--from", after)
		require.Equal(t, []string{`add "gin" applied`}, log.commands(t))
		require.Contains(t, log.stdout, `{"group":"a",`)
		require.Equal(t, map[string]int{"tea": 2, "gin": 1}, c.inspectAll("state", "--group=a").stock(t))

		saved := c.inspectAll("state", "--before", before, "--backup", file)
		require.NoError(t, saved.err)
		require.Contains(t, saved.stderr, "young: left out")
		require.Contains(t, c.inspect("verify", file).stdout, "4 groups")
		require.Equal(t, map[string]int{"tea": 1}, c.inspect("state", file, "--group=a").stock(t))
		require.Empty(t, c.inspectAll("state", "--before", before, "--minus", file).differences(t))
		later := fileWith(t, []byte(c.inspectAll("state", "--before", after, "--backup", "-").stdout))
		require.Equal(t, append(changed, "young tea absent"), c.inspect("state", later, "--minus", file).differences(t))

		for moment, want := range map[string]string{
			"7": "give a time", "1999-01-01T00:00:00Z": "no group existed", "2100-01-01T00:00:00Z": "all logs end before",
		} {
			require.ErrorContains(t, c.inspectAll("state", "--before", moment, "--backup", file+"2").err, want)
		}
		require.ErrorContains(t, c.inspectAll("state", "--backup", file).err, "exists already")
		require.ErrorContains(t, c.inspect("state", c.dirs[0], "--before", before, "--minus", after).err, "add those of [n2]")
		require.ErrorContains(t, c.inspect("state", c.dirs[0], "--backup", file+"2").err, "before2.incomplete lacks")
		require.ErrorContains(t, c.inspect("verify", file+"2.incomplete").err, "partial")
		require.ErrorContains(t, c.inspect("state", file, "--minus", file+"2.incomplete").err, "partial")
		left, err := os.ReadDir(filepath.Dir(file))
		require.NoError(t, err)
		require.Len(t, left, 2)
	})
}

func TestLaggingReplicaDoesNotPassForAQuietGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c, file := newChain(t, 3, 3), filepath.Join(t.TempDir(), "before")
		c.stock("tea", "a", "b")
		require.NoError(t, c.up[2].Stop(t.Context()))
		before := c.stock("gin", "a", "b")
		c.stock("mistake", "a")
		c.kill()

		require.ErrorContains(t, c.inspect("state", c.dirs[2], "--before", before, "--backup", file).err, "add the directories of")

		require.NoError(t, c.inspect("state", c.dirs[2], c.dirs[0], "--before", before, "--backup", file).err)
		for _, name := range []string{"a", "b"} {
			require.Equal(t, map[string]int{"tea": 1, "gin": 1}, c.inspect("state", file, "--group", name).stock(t))
		}
	})
}

func TestUndoJoinsTheLogsOfAMovedGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c, names := newChain(t, 1, 1), []string{"a", "b", "c", "d"}
		stockAndCompact := func(item string) {
			for range 3 {
				c.stock(item, names...)
				for _, p := range c.up {
					for n := range p.Host().Groups() {
						_, err := n.Snapshot(t.Context())
						require.NoError(t, err)
					}
				}
			}
		}
		c.stock("tea", names...)
		var archive bytes.Buffer
		require.NoError(t, c.up[0].Host().Backup(t.Context(), &archive))
		base, file := filepath.Dir(fileWith(t, archive.Bytes())), filepath.Join(t.TempDir(), "before")
		beforeMove := c.stock("tea", names...)
		stockAndCompact("gin")
		c.grow(1)
		require.Eventually(t, func() bool { return len(slices.Collect(c.up[0].Host().Stored())) == 2 }, time.Hour, time.Second)
		afterMove := c.stock("tea", names...)
		stockAndCompact("mistake")
		c.kill()

		require.ErrorContains(t, c.inspect("state", c.dirs[0], "--before", afterMove, "--base", base, "--backup", file).err, "moved away")
		require.Contains(t, c.inspect("state", c.dirs[1], "--before", afterMove, "--base", base, "--backup", file).stderr, "had it before")
		saved := c.inspectAll("state", "--before", afterMove, "--base", base, "--backup", file)

		require.NoError(t, saved.err)
		require.NotContains(t, saved.stderr, "warning")
		for _, name := range names {
			require.Equal(t, map[string]int{"tea": 3, "gin": 3}, c.inspect("state", file, "--group", name).stock(t))
		}
		require.Len(t, c.inspectAll("state", "--before", beforeMove, "--minus", afterMove, "--base", base).differences(t), len(names))
		require.Len(t, c.inspectAll("log").commands(t), 9*len(names))
	})
}

// The log of a small group keeps entry 1, but a new replica begins with a snapshot all the same.
func TestUndoJoinsTheLogsOfASmallGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c, names := &chain{shopApp: newShop(), t: t, network: transport.NewNetwork(1), replicas: 1}, []string{"a", "b", "c", "d"}
		c.grow(1)
		beforeOthers := c.stock("tea", "a")
		beforeSnapshot := c.stock("gin", names...)
		c.stock("rum", names...)
		for n := range c.up[0].Host().Groups() {
			_, err := n.Snapshot(t.Context())
			require.NoError(t, err)
		}
		c.grow(1)
		require.Eventually(t, func() bool { return len(slices.Collect(c.up[0].Host().Stored())) == 2 }, time.Hour, time.Second)
		for n := range c.up[1].Host().Groups() {
			require.Greater(t, n.Status().First, raft.Index(1))
		}
		afterMove := c.stock("tea", names...)
		c.stock("mistake", names...)
		c.kill()
		file := filepath.Join(t.TempDir(), "before")

		require.Len(t, c.inspectAll("log").commands(t), 1+4*len(names))
		require.Len(t, c.inspectAll("state", "--before", afterMove, "--minus", beforeSnapshot).differences(t), 2*len(names))
		early := c.inspectAll("state", "--before", beforeOthers, "--backup", file)
		require.NoError(t, early.err)
		require.Equal(t, 3, strings.Count(early.stderr, "left out, because the group was created after"))
		require.Equal(t, map[string]int{"tea": 1}, c.inspect("state", file, "--group=a").stock(t))

		// The new process alone must not take a group that it has got later for one that was created later.
		for _, moment := range []string{beforeOthers, beforeSnapshot} {
			alone := c.inspect("state", c.dirs[1], "--before", moment, "--backup", file+"2")
			require.Error(t, alone.err)
			require.NotContains(t, alone.stderr, "left out, because")
			require.Equal(t, 2, strings.Count(alone.stderr, "add the directories of the processes that had it before"), alone.stderr)
		}
	})
}
