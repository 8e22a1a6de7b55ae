package service

import (
	"flag"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
)

// compareAfter is the approximate default delay between a change to the state and the check that all members have the
// same state.
const compareAfter = time.Hour

// compareByDefault turns on automatic checks that all members have the same state, unless the user has configured or
// disabled such checks.
func (c *Config) compareByDefault(o *node.Options) {
	if o.VerifyInterval != 0 || c.neverVerify || o.Witness {
		return
	}
	if m := bridge.MachineOf(o.StateMachine); m != nil {
		m.CompareAfterChanges(compareAfter)
		return
	}
	// Digest may block commands for long, and programs rely on its being called only on request.
	if _, ok := o.StateMachine.(fsm.Digester); ok {
		c.log().Warn("service: the members' states are not compared, although the state machine has Digest, so a divergence " +
			"would go unnoticed; set Node.VerifyInterval or --verify, for instance to 24h, or pass --verify 0")
		return
	}
	c.log().Info("service: the members' states are not compared, because the cost is not known for " +
		"a plain state machine; implement fsm.Digester, and use --verify")
}

// verifyFlag is the flag --verify. It distinguishes an explicit 0, which disables comparisons, from an absent flag.
type verifyFlag struct {
	flag.Getter
	never *bool
}

// Set implements flag.Value.
func (f verifyFlag) Set(text string) error {
	err := f.Getter.Set(text)
	*f.never = err == nil && f.Get() == time.Duration(0)
	return err
}
