//go:build !unix

package main

import "testing"

func TestProcessesAndScripts(t *testing.T) {
	t.Skip("the tests of restarts and rollouts send signals and run sh, which needs Unix")
}
