package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jraft-go/jraft/bench/internal/systems"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

const defaultCells = "128x1,128x16,128x64,128x256,128x1024,16x1024,1024x1024,16384x64," +
	"r1,r64,r256,m128x64"

// parseCells parses a list like "128x64,r64,m128x64". There, 128x64 means 64 clients that write 128 bytes, r64 means 64
// readers, and the prefix m mixes reads with the writes.
func parseCells(list string) (cells []workload.Cell, err error) {
	for text := range strings.SplitSeq(list, ",") {
		c, err := parseCell(strings.TrimSpace(text))
		if err != nil {
			return nil, err
		}
		cells = append(cells, c)
	}
	return cells, nil
}

func parseCell(text string) (workload.Cell, error) {
	c := workload.Cell{Kind: workload.KindWrite}
	rest := text
	if r, ok := strings.CutPrefix(text, "r"); ok {
		c.Kind, rest = workload.KindRead, "0x"+r
	}
	if l, ok := strings.CutPrefix(text, "l"); ok {
		c.Kind, rest = workload.KindLease, "0x"+l
	}
	if m, ok := strings.CutPrefix(text, "m"); ok {
		c.Kind, rest = workload.KindMixed, m
	}
	if k, ok := strings.CutPrefix(text, "k"); ok {
		c.Kind, rest = workload.KindKeyed, k
	}
	if a, ok := strings.CutPrefix(text, "a"); ok {
		c.Kind, rest = workload.KindAsync, a
	}
	if o, ok := strings.CutPrefix(text, "o"); ok {
		c.Kind, rest = workload.KindAsyncOnce, o
	}
	if f, ok := strings.CutPrefix(text, "f"); ok {
		c.Kind, rest = workload.KindFollowerWrite, f
	}
	if f, ok := strings.CutPrefix(text, "fr"); ok {
		c.Kind, rest = workload.KindFollowerRead, "0x"+f
	}
	bytes, clients, ok := strings.Cut(rest, "x")
	var errs [2]error
	c.Bytes, errs[0] = strconv.Atoi(bytes)
	c.Clients, errs[1] = strconv.Atoi(clients)
	bad := !ok || errs[0] != nil || errs[1] != nil || c.Bytes < 0 || c.Bytes > 1<<20
	if bad || c.Clients < 1 || c.Clients > 1<<16 {
		return workload.Cell{}, fmt.Errorf("%q is not a cell; "+
			"examples are 128x64 (writes of 128 bytes by 64 clients), "+
			"r64 (64 readers), l64 (the same by lease), m128x64 (nine reads to one write), "+
			"a128x1024 (1024 asynchronous writes in flight), o128x1024 (the same, each applied once), "+
			"f128x64 and fr64 (on a follower), k128x64 (with idempotency keys)", text)
	}
	return c, nil
}

// parseSystems parses a comma-separated list of the systems to measure. They must be standalone servers if servers is
// true, and libraries otherwise.
func parseSystems(list string, servers bool) (names []string, err error) {
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if servers && !slices.Contains(serverSystems, name) {
			return nil, fmt.Errorf("unknown system %q: the servers are %v", name, serverSystems)
		} else if err := systems.CheckLibrary(name); !servers && err != nil {
			return nil, err
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}
