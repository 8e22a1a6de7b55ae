package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const lostLine = `{"group":"0-of-3","field":"Values","key":"Ärger","value":"groß","other":"absent"}`

func TestLostLinesAsEditorsSaveThem(t *testing.T) {
	for _, line := range []string{lostLine, "\ufeff" + lostLine, " " + lostLine + "\t\r"} {
		r, isLost, err := parseLost([]byte(line))
		require.NoError(t, err)
		require.True(t, isLost)
		require.Equal(t, record{"Ärger", "groß"}, r)
	}
	for _, line := range []string{"", " \t", "\ufeff"} {
		_, isLost, err := parseLost([]byte(line))
		require.NoError(t, err)
		require.False(t, isLost)
	}
	windows1252 := strings.NewReplacer("Ä", "\xc4", "ß", "\xdf").Replace(lostLine)
	for _, line := range []string{windows1252, "\xff\xfe{\x00}\x00", "{\x00}\x00"} {
		_, _, err := parseLost([]byte(line))
		require.ErrorContains(t, err, "UTF-8")
	}
}
