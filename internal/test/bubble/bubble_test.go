package bubble

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestInside(t *testing.T) {
	require.False(t, Inside())
	Run(t, "bubble", func(t *testing.T) {
		time.Sleep(365 * 24 * time.Hour)
		require.True(t, Inside())
	})
}
