package service

import (
	"flag"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestArchiveAgeFlag(t *testing.T) {
	// The age 0 stands for an error.
	for text, want := range map[string]time.Duration{
		"30d": 720 * time.Hour, "90m": 90 * time.Minute, "off": -1, "0": -1,
		"30": 0, "1m": 0, "-1h": 0, "d": 0, "1.5d": 36 * time.Hour, "999999d": 0,
	} {
		set := flag.NewFlagSet("", flag.ContinueOnError)
		set.SetOutput(io.Discard)
		c := Flags(set, Config{Name: "queue"})
		err := set.Parse([]string{"--typed-archive-age=" + text})
		require.Equal(t, want, c.Node.ArchiveAge, text)
		require.Equal(t, want == 0, err != nil, text)
	}
}
