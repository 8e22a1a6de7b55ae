package pebblestate_test

import (
	"fmt"

	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/node"
)

func Example() {
	// With package service, these options are config.Node.
	options := node.Options{Dir: "/var/lib/orders"}
	options.State = pebblestate.New(pebblestate.Cache(256 << 20))
	fmt.Println(options.State != nil)
	// Output: true
}
