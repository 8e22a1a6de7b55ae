package protections

import (
	"encoding/json"
	"flag"
	"os"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
)

var (
	playFlag     = flag.Uint64("play", 0, "for TestPlay: the seed to play")
	outcomesFlag = flag.String("outcomes", "", "for TestPlay: the `file` to write the outcomes to")
)

// outcomes has the outcomes of a seed's workload and of its service.
type outcomes struct{ Group, Service *outcome }

func playSeed(t *testing.T, seed uint64) outcomes {
	return outcomes{drawWorkload(seed).play(t, byDefault), drawService(seed).play(func(*client.Transport) {})}
}

// TestPlay is the main function of the program that TestLongLastRelease builds with the last release.
func TestPlay(t *testing.T) {
	if *outcomesFlag == "" {
		t.Skip("only TestLongLastRelease runs it")
	}
	synctest.Test(t, func(t *testing.T) {
		text, err := json.Marshal(playSeed(t, *playFlag))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(*outcomesFlag, text, 0o600))
	})
}
