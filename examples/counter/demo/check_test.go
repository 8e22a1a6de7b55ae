package demo

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// goodRun is a run in which two clients made three increments, and two members agree.
func goodRun() ([]ack, map[string]int64) {
	const ms = time.Millisecond
	return []ack{
		{total: 1, sent: 0, acked: 2 * ms},
		{total: 2, sent: 1 * ms, acked: 5 * ms},
		{total: 3, sent: 4 * ms, acked: 6 * ms},
	}, map[string]int64{"n1": 3, "n2": 3}
}

func TestCheckAcceptsAGoodRun(t *testing.T) {
	require.NoError(t, check(goodRun()))
}

func TestCheckRejectsBadRuns(t *testing.T) {
	for name, tc := range map[string]struct {
		spoil func(acks []ack, n2 *int64)
		want  string
	}{
		"a lost increment": {func(_ []ack, n2 *int64) { *n2-- },
			"n2 lost increments: 3 were acknowledged, it has 2"},
		"an increment applied twice": {func(_ []ack, n2 *int64) { *n2++ },
			"n2 applied increments twice: 3 were acknowledged, it has 4"},
		"two answers with one total": {func(acks []ack, _ *int64) { acks[1].total = 1 },
			"increment 2 was answered with the total 1"},
		"an order against time": {func(acks []ack, _ *int64) { acks[1].sent = 7 * time.Millisecond },
			"not linearizable: increment 2 was sent after a later one was acknowledged"},
	} {
		t.Run(name, func(t *testing.T) {
			acks, members := goodRun()
			n2 := members["n2"]
			tc.spoil(acks, &n2)
			members["n2"] = n2
			require.ErrorContains(t, check(acks, members), tc.want)
		})
	}
	require.Error(t, check(nil, nil), "an empty run proves nothing")
}
