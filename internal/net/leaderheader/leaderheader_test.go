package leaderheader

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Processes of different releases must agree on each other's tags.
func TestTagsNeverChange(t *testing.T) {
	require.Equal(t, "af63dc4c8601ec8c 0", Format(TagOf("a"), TagOf("")))
}

func FuzzParse(f *testing.F) {
	for _, value := range []string{"", "1", "1 2", "1 2 later", "1 http://n2", "fffffffffffffffff 1"} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		own, leader := Parse(value)
		ownAgain, leaderAgain := Parse(Format(own, leader) + " " + value)
		require.Equal(t, [2]Tag{own, leader}, [2]Tag{ownAgain, leaderAgain})
	})
}
