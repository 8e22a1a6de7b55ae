package bolt_test

import (
	"testing"

	"github.com/jraft-go/jraft/examples/internal/disktest"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestFullDisk(t *testing.T) {
	slow.Test(t)
	disktest.FullDisk(t, open)
}
