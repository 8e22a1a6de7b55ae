package grpcwire

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzExpiryOf(f *testing.F) {
	for _, key := range []string{"", "k", "k@1800000000", "@0", "k@-1", "k@99999999999999999999", "a@b@1"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		if expires := ExpiryOf(key); !expires.IsZero() {
			require.Positive(t, expires.UnixMilli())
			require.Equal(t, expires, ExpiryOf(FormatKey("k", expires)))
		}
	})
}
