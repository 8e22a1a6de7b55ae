package transporttest_test

import (
	"fmt"
	"testing"

	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/transporttest"
)

// The test of a transport. Run needs a *testing.T, so put this into a test function.
func ExampleRun() {
	_ = func(t *testing.T) {
		network, opened := transport.NewNetwork(1), 0
		transporttest.Run(t, func(*testing.T) transport.Transport {
			opened++
			return network.Transport(fmt.Sprint("peer", opened)) // yours instead
		})
	}
}
