package logarchive

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func FuzzDeparture(f *testing.F) {
	want := Departure{Life: 1, Origin: 2, Committed: 3, Time: time.Unix(4, 0).UTC(), Age: time.Hour}
	got, _ := decodeDeparture(string(want.Note()))
	require.Equal(f, want, got)
	f.Add(string(want.Note()))
	f.Add("\x03short")
	f.Fuzz(func(t *testing.T, note string) {
		if d, ok := decodeDeparture(note); ok {
			again, _ := decodeDeparture(string(d.Note()))
			require.Equal(t, d, again)
		}
	})
}
