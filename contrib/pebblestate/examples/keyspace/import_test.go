package main

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

const oldIndex = 1_000_000

// addOldGroups creates some of three old groups, each with a long log and with ten records that fill two parts.
func addOldGroups(t *testing.T, c *cluster.Cluster, numbers ...int) (all []record) {
	for _, n := range numbers {
		name := fmt.Sprint(n, "-of-3")
		require.NoError(t, c.Create(t.Context(), name))
		require.NoError(t, c.Group(name).AdvanceIndex(t.Context(), raft.Index(n*oldIndex/2)))
		var records []record
		for i := range 10 {
			records = append(records, record{fmt.Sprint(n, "/", i), fmt.Sprint(i, strings.Repeat("v", partBytes/8))})
		}
		_, err := put.Do(t.Context(), c.Group(name), records, typed.Key("fill"))
		require.NoError(t, err)
		all = append(all, records...)
	}
	return all
}

// onLine is a writer that calls a function for each line of a log.
type onLine func(string)

func (f onLine) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

// importUntil runs the import, and interrupts it when it logs the given text.
func importUntil(t *testing.T, c *cluster.Cluster, text string) (int, error) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	return importJob{c, slog.New(slog.NewTextHandler(onLine(func(line string) {
		if strings.Contains(line, text) {
			cancel()
		}
	}), nil))}.run(ctx)
}

func requireImportEnds(t *testing.T, c *cluster.Cluster, want []record) {
	total, err := importUntil(t, c, "never")
	require.NoError(t, err)
	require.Equal(t, len(want), total)
	for _, r := range want {
		value, err := get.Do(t.Context(), c.Group(groupOf(r.Key)), r.Key)
		require.NoError(t, err)
		require.True(t, value == r.Value, r.Key)
	}
	for i := range *groups {
		var version raft.Index
		_, err := put.Do(t.Context(), c.Group(groupName(i)), nil, typed.Key("later"), typed.IndexTo(&version))
		require.NoError(t, err)
		require.Greater(t, version, raft.Index(oldIndex))
	}
	_, err = importUntil(t, c, "never")
	require.ErrorIs(t, err, errNoSource)
	require.ErrorContains(t, err, fmt.Sprintf("the %d groups here have %d records", *groups, len(want)))
}

func TestAnyProcessResumesAnImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		processes := startCluster(t, "n1:1", "n2:1", "n3:1")
		want := addOldGroups(t, processes[0], 0, 1, 2)
		for i, step := range []string{"copied", "counted", "deleted"} {
			_, err := importUntil(t, processes[i], step)
			require.ErrorIs(t, err, context.Canceled, step)
		}
		require.NoError(t, processes[2].Stop(t.Context()))
		requireImportEnds(t, processes[0], want)
	})
}

func TestImportCountsBothSides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, "n1:1")[0]
		requireFails := func(until, text string) {
			_, err := importUntil(t, c, until)
			require.ErrorContains(t, err, text)
		}
		requireFails("never", "nothing was imported")
		want := addOldGroups(t, c, 0, 1)
		requireFails("never", "2-of-3")
		want = append(want, addOldGroups(t, c, 2)...)
		requireFails("copied", "canceled")

		// The totals are equal, but one record is lost, one is changed, and one is foreign.
		_, err := remove.Do(t.Context(), c.Group(groupOf("0/0")), "0/0")
		require.NoError(t, err)
		for _, key := range []string{"0/1", "foreign"} {
			_, err = put.Do(t.Context(), c.Group(groupOf(key)), []record{{key, "other"}})
			require.NoError(t, err)
		}
		requireFails("never", "only 28 of the 30")
		requireFails("never", "have 31 records")

		_, err = remove.Do(t.Context(), c.Group(groupOf("foreign")), "foreign")
		require.NoError(t, err)
		requireImportEnds(t, c, want)
	})
}
