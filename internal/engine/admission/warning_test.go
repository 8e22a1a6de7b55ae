package admission

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWarningFollowsRefusalsAndTheLeadersLoad(t *testing.T) {
	var w Warning
	warns := func(now time.Duration, leads bool, share float64) bool {
		warns, _ := w.Check(now, leads, share)
		return warns
	}
	require.True(t, warns(time.Second, true, 0.9))
	require.False(t, warns(time.Second, true, 0.5))
	require.False(t, warns(time.Second, false, 0.9))
	w.NoteRefusal(time.Second)
	require.True(t, warns(refusalMemory, false, 0))
	require.False(t, warns(refusalMemory+time.Second, false, 0))
}
