package service

import (
	"flag"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
)

// compareAfter is about how long after a change the members compare their states by default.
const compareAfter = time.Hour

// comparer is implemented by the state machines of package typed. They schedule comparisons themselves, because they
// know when the state changes and what a comparison costs.
type comparer interface{ CompareAfterChanges(about time.Duration) }

// compareByDefault enables the default comparisons of the members' states, unless they are configured or disabled.
func (c *Config) compareByDefault(o *node.Options) {
	if o.VerifyInterval != 0 || c.neverVerify || o.Witness {
		return
	}
	if m := bridge.Find[comparer](o.StateMachine); m != nil {
		m.CompareAfterChanges(compareAfter)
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
