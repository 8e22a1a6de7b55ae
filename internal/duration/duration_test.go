package duration

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "0d": 0, "250ms": 250 * time.Millisecond, "1d": day, "1.5d": 36 * time.Hour, "1d12h": 36 * time.Hour,
		"-1d1h": -25 * time.Hour, "365d": 365 * day,
	} {
		got, err := Parse(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "d", ".d", "10", "1.2.3d", "1,5d", "1e3d", "1dd", "1d2", "1day", "1w", "999999d"} {
		_, err := Parse(text)
		require.ErrorContains(t, err, "such as 10s or 7d", text)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("1d12h")
	f.Add("1.5h")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Parse(text)
		if want, stdErr := time.ParseDuration(text); stdErr == nil {
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	})
}
