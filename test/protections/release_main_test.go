package protections

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
)

var (
	playFlag     = flag.Uint64("play", 0, "for TestPlay: the seed to play")
	scenarioFlag = flag.Int("scenario", 0, "for TestPlay: which of the seed's scenarios to play")
	outcomeFlag  = flag.String("outcome", "", "for TestPlay: the `file` to write the outcome to")
)

// scenario is something that a seed draws, and that both this checkout and a release can play.
type scenario interface {
	checker
	fmt.Stringer
	// playByDefault must be called in a bubble of testing/synctest.
	playByDefault(t *testing.T) *outcome
}

func (w *workload) playByDefault(t *testing.T) *outcome { return w.play(t, byDefault) }
func (s *service) playByDefault(*testing.T) *outcome    { return s.play(func(*client.Transport) {}) }

func drawScenarios(seed uint64) []scenario {
	return []scenario{drawService(seed), drawLookups(seed), drawOverload(seed), drawStop(seed), drawWorkload(seed)}
}

// TestPlay is the main function of the program that TestLongLastRelease builds with the last release.
func TestPlay(t *testing.T) {
	if *outcomeFlag == "" {
		t.Skip("only TestLongLastRelease runs it")
	}
	synctest.Test(t, func(t *testing.T) {
		text, err := json.Marshal(drawScenarios(*playFlag)[*scenarioFlag].playByDefault(t))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(*outcomeFlag, text, 0o600))
	})
}
