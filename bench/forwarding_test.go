package main

import (
	"bytes"
	"io"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// A busy machine only adds time, so the lower bounds show that each system has the delay, and its clients on a follower.
func TestForwardingDelaysEverySystem(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, run([]string{
		"-forwarding", "-delay", "20ms", "-cells", "128x1", "-rounds", "1", "-time", "1s", "-warm", "0", "-dir", t.TempDir(),
	}, nil, &out, io.Discard))
	fields := regexp.MustCompile(`\| ([0-9.]+); `).FindAllStringSubmatch(out.String(), -1)
	require.Len(t, fields, len(forwarders), out.String())
	for i, f := range forwarders {
		millis, err := strconv.ParseFloat(fields[i][1], 64)
		require.NoError(t, err)
		require.GreaterOrEqual(t, millis, map[bool]float64{true: 20, false: 40}[f.followerCommit], f.title)
	}
}
