package rafttest_test

import (
	"testing"

	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestMain(m *testing.M) {
	slow.Named("TestTally|TestStore")
	m.Run()
}
