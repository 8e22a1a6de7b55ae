package grpctransport

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzFrameCounter compares a counter that gets its input in pieces with a parser that sees all of it.
func FuzzFrameCounter(f *testing.F) {
	ping, data := "\x00\x00\x08\x06\x01\x00\x00\x00\x0012345678", "\x00\x00\x03\x00\x00\x00\x00\x00\x01abc"
	for size := range byte(20) {
		f.Add([]byte(ping+data+ping+"\x00\x00\x00\x04\x01\x00\x00\x00\x00"+data[:10]), size)
	}
	f.Fuzz(func(t *testing.T, b []byte, size byte) {
		want := 0
		for rest := b; len(rest) >= http2HeadBytes; {
			end := min(len(rest), http2HeadBytes+int(rest[0])<<16+int(rest[1])<<8+int(rest[2]))
			if rest[3] != http2Ping && rest[3] != http2WindowUpdate {
				want += end
			}
			rest = rest[end:]
		}
		var c frameCounter
		got := 0
		for len(b) > 0 {
			n := min(len(b), int(size)+1)
			got, b = got+c.count(b[:n]), b[n:]
		}
		require.Equal(t, want, got)
	})
}
