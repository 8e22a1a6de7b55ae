package fsm_test

import (
	"testing"

	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestMain(m *testing.M) {
	slow.Named("ExampleDurable") // a group of one waits a second before its bootstrap
	m.Run()
}
