//go:build !unix

package main

import "testing"

func TestDrills(t *testing.T) {
	t.Skip("the drills send signals and run sh, which needs Unix")
}
