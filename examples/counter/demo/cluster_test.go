package demo

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStopSkipsMembersThatWereNotStarted(t *testing.T) {
	c := &cluster{dir: t.TempDir(), fail: func(err error) { t.Error(err) }}
	members, err := c.add(2)
	require.NoError(t, err)
	c.stop(members...)
}
