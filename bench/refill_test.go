package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRefillTransfersASnapshotAtEachRate(t *testing.T) {
	out := output(t, "-refill", "-rounds", "1", "-keys", "7000", "-time", "50ms", "-warm", "0")
	require.Contains(t, out, "| the snapshot | 1 MB | 1 MB |\n")
}
