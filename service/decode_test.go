package service

import (
	"encoding/json"
	"math/big"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func FuzzAnyMalformedBodyGets400(f *testing.F) {
	for _, body := range []string{
		"", "{", "{} x", "[]", `{"Added":"2024-01-01"}`, `{"Added":1}`, `{"Addr":"x"}`, `{"Data":"*"}`, `{"Big":1.5}`, `{"ID":1}`, "{}",
		"\ufeff{}", "{\"Name\":\"caf\xe9\"}", "{\"Name\":\"\ufffd\"}", "{\x00}\x00",
	} {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		var device struct {
			Added time.Time
			Addr  netip.Addr
			Data  []byte
			Big   big.Int
			ID    int `json:",string"`
		}
		status, _, failure := Status(Decode(httptest.NewRequest("POST", "/", strings.NewReader(body)), &device))
		if utf8.ValidString(body) && json.Unmarshal([]byte(strings.TrimPrefix(body, "\ufeff")), &device) == nil {
			require.Equal(t, 200, status)
			return
		}
		require.Equal(t, 400, status)
		require.Equal(t, "no", failure.Changed)
	})
}

func TestAMalformedTimeGets400WithoutDecode(t *testing.T) {
	status, _ := replyTo(t, json.Unmarshal([]byte(`"2024-01-01"`), new(time.Time)))
	require.Equal(t, 400, status)
}

func TestARequestThatIsTooLargeIsNotCalledSafeToRetry(t *testing.T) {
	r := httptest.NewRequest("POST", "/", strings.NewReader("1234"))
	r.Body = http.MaxBytesReader(nil, r.Body, 3)
	for _, err := range []error{Decode(r, new(int)), &raft.Error{Op: "apply", Outcome: raft.NotAppended, Err: raft.ErrTooLarge}} {
		status, body := replyTo(t, err)
		require.Equal(t, 413, status)
		require.NotContains(t, body.Error, "retry")
	}
}
