package main

import (
	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/node"
)

// memberOptions keeps the states on disk. It is compiled against each version from cbd12538 on, in the module contrib/pebblestate.
func memberOptions() node.Options { return node.Options{State: pebblestate.New()} }
