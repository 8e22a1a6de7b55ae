package wire

import (
	"bytes"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
)

var samples = []Envelope{
	{Name: []byte("plain"), Arg: []byte{1}},
	{Name: bytes.Repeat([]byte("n"), 255), Arg: []byte{1}, OwnCodec: true, Since: 300, Keyed: true, ExpiryOmitted: true},
	{Name: []byte("all"), Arg: []byte{1}, Atomic: true, Refusal: []byte{ReplyRefusal, 0}, Keyed: true, Key: Hash{1},
		Limits: Limits{Keep: 1, Keys: 2, ResultBytes: 3}, Expires: 1 << 40, HasRequest: true, Request: Hash{2}},
}

func TestEnvelopeSurvivesItsEncoding(t *testing.T) {
	for _, c := range samples {
		data := c.Encode()
		decoded, err := DecodeEnvelope(data)
		require.NoError(t, err)
		require.Equal(t, c, decoded)
		for length := range len(data) - len(c.Arg) {
			_, err := DecodeEnvelope(data[:length])
			require.Error(t, err, "%q, cut to %d bytes", c.Name, length)
		}
	}
}

func TestContradictoryEnvelopeIsRefused(t *testing.T) {
	for want, c := range map[string]Envelope{
		"refusal is invalid": {Refusal: []byte{ReplyRefusal}},
		"expiry of its key":  {Expires: 1},
		"but no key":         {HasRequest: true},
	} {
		_, err := DecodeEnvelope(c.Encode())
		require.ErrorContains(t, err, want)
	}
}

func TestReleaseIsEncodedAsOtherPackagesSendIt(t *testing.T) {
	c := Envelope{Name: []byte(ReleaseName)}
	require.Equal(t, bridge.Release, string(c.Encode()))
}

func TestFlagsOfASnapshot(t *testing.T) {
	for bit, head := range []SnapshotHead{
		{OwnCodec: true}, {OwnSnapshot: true}, {Staged: true}, {Expiry: true}, {Held: true}, {InFile: true},
	} {
		stored := append([]byte("\xc1typed\x01"), 1<<bit)
		require.Equal(t, stored, head.Encode())
		read, err := ReadSnapshotHead(bytes.NewReader(stored))
		require.NoError(t, err)
		require.Equal(t, head, read)
	}
	_, err := ReadSnapshotHead(strings.NewReader("\xc1typed\x01\x40"))
	require.ErrorContains(t, err, "flags 0x40")
}

func FuzzDecodeEnvelope(f *testing.F) {
	for _, c := range samples {
		f.Add(c.Encode())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := DecodeEnvelope(b)
		// No sender has a larger version, and one of 64 bits would leave no room for the padding.
		if err == nil && c.Since <= math.MaxUint32 {
			again, err := DecodeEnvelope(c.Encode())
			require.NoError(t, err)
			require.Equal(t, c, again)
		}
	})
}
