package main

import (
	"flag"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSeedsAsTyped(t *testing.T) {
	seeds := func(list string) []string {
		flags := flag.NewFlagSet("kv", flag.ContinueOnError)
		o := pilotFlags(flags)
		require.NoError(t, flags.Set("seeds", list))
		return o.Seeds
	}
	for _, list := range []string{
		"a:1,b:2", "a:1, b:2", "a:1,b:2,", "a:1\nb:2\n", "\ufeffa:1,\r\n\r\nb:2 ,\r\n", " a:1 b:2",
	} {
		require.Equal(t, []string{"a:1", "b:2"}, seeds(list), "%q", list)
	}
	require.Equal(t, []string{"a:1", "", "b:2"}, seeds("a:1,,b:2"), "for the autopilot to refuse")
	require.Equal(t, []string{""}, seeds(""))
}
