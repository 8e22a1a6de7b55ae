package pebble_test

import (
	"testing"

	"github.com/jraft-go/jraft/examples/internal/disktest"
)

func TestFullDisk(t *testing.T) {
	disktest.FullDisk(t, open)
}
