package main

import "github.com/jraft-go/jraft/node"

// memberOptions keeps the states in memory.
func memberOptions() node.Options { return node.Options{} }
