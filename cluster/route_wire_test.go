package cluster

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/bridge"
)

var (
	goldenCalls = map[string]groupCall{
		"routed-apply": {op: opApply, group: "acme.abcdef-1", body: []byte("command"),
			command: bridge.Command{ExpectTerm: 300, Version: 2}},
		"routed-query": {op: opQuery, group: "acme.abcdef-1", body: []byte("argument"), name: "sum",
			read:     bridge.Read{Mode: 1, AtLeast: 7, MaxStale: time.Second},
			patience: time.Minute, unless: []byte("hash")},
		"routed-shaped-query": {op: opQuery, group: "acme.abcdef-1", body: []byte("argument"),
			name: "sum", patience: time.Minute, unless: []byte("hash"), shape: []byte("shape"),
			followers: true},
	}
	goldenAnswer = groupAnswer{index: 1000, term: 3, reply: []byte("reply")}
)

func TestGoldenRoutedCalls(t *testing.T) {
	read := func(name string) []byte {
		b, err := os.ReadFile("testdata/v1/" + name)
		require.NoError(t, err)
		return b
	}
	for name, want := range goldenCalls {
		require.Equal(t, read(name), want.encode())
		call, err := decodeCall(read(name))
		require.NoError(t, err)
		require.Equal(t, want, call)
	}
	require.Equal(t, read("routed-answer"), goldenAnswer.encode())
	answer, err := decodeAnswer(read("routed-answer"))
	require.NoError(t, err)
	require.Equal(t, goldenAnswer, answer)
	require.Equal(t, read("routed-detour"), encodeDetour("n2", read("routed-apply")))
}

func FuzzRoutedCall(f *testing.F) {
	for _, call := range goldenCalls {
		f.Add(call.encode())
	}
	f.Add((&groupCall{op: opQuery, shape: []byte("shape"), once: true, await: true}).encode())
	f.Add(goldenAnswer.encode())
	f.Add(encodeDetour("n2", []byte("call")))
	f.Fuzz(func(t *testing.T, b []byte) {
		if to, call, err := decodeDetour(b); err == nil {
			againTo, again, err := decodeDetour(encodeDetour(to, call))
			require.NoError(t, err)
			require.Equal(t, to, againTo)
			require.Equal(t, call, again)
		}
		if call, err := decodeCall(b); err == nil {
			again, err := decodeCall(call.encode())
			require.NoError(t, err)
			require.Equal(t, call, again)
		}
		if answer, err := decodeAnswer(b); err == nil {
			again, err := decodeAnswer(answer.encode())
			require.NoError(t, err)
			require.Equal(t, answer, again)
		}
	})
}
