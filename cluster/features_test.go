package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/typed"
)

func TestKeysExpireEarlyOnlyOnceNoProcessHoldsTheVersion(t *testing.T) {
	slow.Test(t)
	inBubble(t, func(t *testing.T) {
		holds := true // to the others, that process then looks like one of an earlier release
		r := newRig(t, 3, slowBeats, func(h *node.HostOptions, o *Options) { o.HoldVersion = holds && h.ID == "n3" })
		r.createWith("acme", 1)
		refusesAnExpiredKey := func() bool {
			_, err := tallyAdd.Do(r.minute(), r.up["n1"].Group("acme"), 1,
				typed.ExpiringKey(time.Now().String(), time.Now().Add(-time.Minute)))
			return errors.As(err, new(callerr.KeyExpired))
		}
		time.Sleep(10 * time.Second)
		require.False(t, refusesAnExpiredKey())

		holds = false
		r.stop("n3")
		r.start("n3")
		r.eventually("keys expire early", refusesAnExpiredKey)
	})
}
