package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/bench/internal/workload"
)

func TestCompressionIsMeasuredOnBothLinks(t *testing.T) {
	out := output(t, "-compression", "-rounds", "1", "-cells", "0x8", "-time", "50ms", "-warm", "0")
	for _, link := range compressionLinks {
		for _, kind := range []string{workload.KindJSON, workload.KindRandom} {
			require.Regexp(t, link.label+` \| `+kind+` \d+ B x 8 \| [1-9][\d,]*; [1-9]`, out)
		}
	}
}
