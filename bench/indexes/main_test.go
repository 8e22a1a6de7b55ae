package main

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

// run checks the result of every read.
func TestBothStoresAnswerCorrectly(t *testing.T) { require.NoError(t, run(io.Discard, perOwner, 100)) }

func TestBothStoresRefuseATakenSerialNumber(t *testing.T) {
	for _, system := range systems {
		s, err := system.open()
		require.NoError(t, err)
		require.NoError(t, s.put(Device{ID: 1, Serial: "a", Owner: "ann", Tags: []string{"x"}}))
		require.Error(t, s.put(Device{ID: 2, Serial: "a", Owner: "bob", Tags: []string{"x"}}), system.name)
	}
}
