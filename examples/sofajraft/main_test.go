package main

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/contrib/sofajraft/sofatest"
)

func TestRun(t *testing.T) {
	err := run()
	if errors.Is(err, sofatest.ErrUnavailable) {
		t.Skip(err)
	}
	require.NoError(t, err)
}
