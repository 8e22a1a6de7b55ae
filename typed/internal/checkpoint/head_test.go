package checkpoint

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/typed/internal/schema"
)

func FuzzDecodeCheckpointHead(f *testing.F) {
	f.Add(Head{1 << 40, 7, schema.Canary{Is: true, OnlyFor: "release"}, 1 << 63}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if head, err := DecodeHead(b); err == nil {
			again, err := DecodeHead(head.encode())
			require.NoError(t, err)
			require.Equal(t, head, again)
		}
	})
}
