package transporttest_test

import (
	"fmt"
	"testing"

	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/transporttest"
)

// The example can't run by itself, so this does what it shows.
func TestExample(t *testing.T) {
	network, opened := transport.NewNetwork(1), 0
	transporttest.Run(t, func(*testing.T) transport.Transport {
		opened++
		return network.Transport(fmt.Sprint("peer", opened))
	})
}
