package service

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/rafttest"
)

func TestByRequestLetsARouteRepeatItsCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := rafttest.New(t, 1, func() fsm.StateMachine { return &table{} }).Node("n1")
		route := ByRequest(func(w http.ResponseWriter, r *http.Request) {
			command := []byte(rand.Text())
			ended, cancel := context.WithCancel(r.Context())
			cancel()
			_, err := n.Apply(ended, command, Once(r, ""))
			require.ErrorIs(t, err, context.Canceled)
			result, err := n.Apply(r.Context(), command, Once(r, ""))
			Reply(w, result.Value, err)
		})
		for range 2 {
			require.Equal(t, "200 0", sendWithKey(route, "k", "POST", "/", "tea"))
		}
		require.Regexp(t, "^422 .*requests differ", sendWithKey(route, "k", "POST", "/", "gin"))
	})
}

func TestByRequestBehindMiddlewareThatDecodesTheBody(t *testing.T) {
	for name, change := range map[string]func(*http.Request){
		"of a known size": func(*http.Request) {},
		"in chunks":       func(r *http.Request) { r.ContentLength = -1 },
		"and closes it":   func(r *http.Request) { r.Body = io.NopCloser(iotest.ErrReader(http.ErrBodyReadAfterClose)) },
	} {
		bubble.Run(t, name, func(t *testing.T) {
			n := rafttest.New(t, 1, func() fsm.StateMachine { return &table{} }).Node("n1")
			route := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				// The decoder leaves the final newline unread.
				var items []string
				require.NoError(t, json.NewDecoder(iotest.OneByteReader(r.Body)).Decode(&items))
				change(r)
				ByRequest(func(w http.ResponseWriter, r *http.Request) {
					result, err := n.Apply(r.Context(), []byte(strings.Join(items, ",")), Once(r, ""))
					Reply(w, result.Value, err)
				})(w, r)
			})
			order := func(item string) string { return sendWithKey(route, "k", "POST", "/", fmt.Sprintf("[%q]\n", item)) }
			for range 2 {
				require.Equal(t, "200 0", order("tea"))
			}
			require.Regexp(t, "^422 ", order("gin"))
		})
	}
}
