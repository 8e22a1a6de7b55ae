package main

import (
	"errors"
	"flag"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// tuningFlags adds the flags that "counter node" and the demonstration share.
func tuningFlags(flags *flag.FlagSet, electionTimeout *time.Duration, snapshotEvery *int) {
	flags.Func("election-timeout", "`time` without a leader before an election (default 1s)",
		func(s string) (err error) {
			*electionTimeout, err = time.ParseDuration(s)
			if err != nil || *electionTimeout < 50*time.Millisecond {
				return errors.New("need a time of 50ms or more")
			}
			return nil
		})
	flags.Func("snapshot-every", "`number` of entries between snapshots (default: by their size)",
		func(s string) (err error) {
			if *snapshotEvery, err = strconv.Atoi(s); err != nil || *snapshotEvery < 0 {
				return errors.New("need a number of entries, or 0 for the default")
			}
			return nil
		})
}

// parseGroup reads the --http of a client: addresses, each with or without "id=" before it.
func parseGroup(list string) (g group, named map[raft.PeerID]string) {
	named = map[raft.PeerID]string{}
	for addr := range strings.SplitSeq(list, ",") {
		if id, rest, ok := strings.Cut(addr, "="); ok {
			addr, named[raft.PeerID(id)] = rest, rest
		}
		g = append(g, addr)
	}
	return g, named
}
