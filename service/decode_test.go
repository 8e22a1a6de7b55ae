package service

import (
	"encoding/json"
	"fmt"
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
		lax := json.Unmarshal([]byte(strings.TrimPrefix(body, "\ufeff")), &device)
		if status == 200 {
			require.True(t, utf8.ValidString(body))
			require.NoError(t, lax)
			return
		}
		if lax == nil {
			require.Regexp(t, "unknown (field|object member)|duplicate|surrogate|invalid UTF-8", failure.Error)
		}
		require.Equal(t, 400, status)
		require.Equal(t, "no", failure.Changed)
	})
}

func decodeBody[T any](body string) (value T, err error) {
	err = Decode(httptest.NewRequest("POST", "/", strings.NewReader(body)), &value)
	return value, err
}

type ownedDevice struct {
	Owner string
	Place struct{ Room string }
	Tags  map[string]string
}

func TestDecodeNamesTheFieldThatItWouldDrop(t *testing.T) {
	for body, want := range map[string]string{
		`{"onwer": "bob"}`:                 `"onwer"`,
		`{"place": {"rom": "7"}}`:          `"rom"`,
		`{"owner": "ann", "owner": "bob"}`: `"owner"`,
		`{"owner": "ann", "Owner": "bob"}`: `"Owner"`,
		`{"tags": {"a": "1", "a": "2"}}`:   `"a" within "/tags"`,
		`{"x":1,"owner":"a","owner":"b"}`:  `"x"`,
		`{"owner": "\ud83d"}`:              `"/owner"`,
		"{\"owner\": \"caf\xe9\"}":         `"/owner".* as UTF-8`,
		"{\x00}\x00":                       "as UTF-8",
	} {
		_, err := decodeBody[ownedDevice](body)
		status, failure := replyTo(t, err)
		require.Equal(t, 400, status, body)
		require.Equal(t, "no", failure.Changed, body)
		require.Regexp(t, want, failure.Error)
	}
}

func TestDecodeKeepsTheOtherRulesOfUnmarshal(t *testing.T) {
	type order struct {
		Owner string
		Wait  time.Duration
		Pair  [2]int
		Bytes [2]byte
		Data  []byte
		ID    int `json:",string"`
		//lint:ignore SA5008 json.Unmarshal accepts this misspelled option, so Decode must too.
		Odd  int `json:"odd,omitEmpty"`
		Tags map[string]int
	}
	for _, body := range []string{
		`{"OWNER": "\ud83d\ude00"}`, `{"wait": 5}`, `{"pair": [1]}`, `{"bytes": [1, 2]}`, `{"data": "YW\nI="}`, `{"id": "7"}`, `{"odd": 1}`,
		`{"tags": {"a": 1, "A": 2}}`, `{"owner": null}`, "null",
	} {
		var want order
		require.NoError(t, json.Unmarshal([]byte(body), &want), body)
		got, err := decodeBody[order](body)
		require.NoError(t, err, body)
		require.Equal(t, want, got)
	}
}

func ExampleDecode_webhook() {
	r := httptest.NewRequest("POST", "/hook", strings.NewReader(`{"order": {"id": 7, "note": "new"}, "attempt": 1}`))

	var event struct{ Order struct{ ID int } }
	err := json.NewDecoder(r.Body).Decode(&event) // ignores the other fields
	fmt.Println(event.Order.ID, err)
	// Output: 7 <nil>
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
