package client_test

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
)

type amount struct{ Euros int }

type payer struct {
	Name string `json:"payer"`
}

// Card is embedded by a pointer, which package json can set only for an exported type.
type Card struct{ Number string }

type payment struct {
	payer
	*Card
	Total   amount            `json:"total"`
	Note    string            `json:"note,omitempty"`
	At      time.Time         `json:"at,omitzero"`
	Tip     *amount           `json:",omitempty"`
	Parts   []amount          `json:",omitempty"`
	Taxes   map[string]amount `json:",omitempty"`
	Raw     json.RawMessage   `json:",omitempty"`
	Own     ownDecoding       `json:",omitzero"`
	Ignored int               `json:"-"`
}

type ownDecoding struct{ Euros int }

func (*ownDecoding) UnmarshalJSON([]byte) error { return nil }

// followOne returns the first element that Follow yields for a stream with one value.
func followOne[T any](ctx context.Context, value string) (client.Event[T], error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c := &http.Client{Transport: roundTripper(func(*http.Request) (*http.Response, error) {
		text := "id: 2\ndata: {\"cursor\":\"2\",\"value\":" + value + "}\n\n"
		return &http.Response{StatusCode: 200, Body: endingBody{strings.NewReader(text), cancel},
			Header: http.Header{"Content-Type": {"text/event-stream"}}}, nil
	})}
	for event, err := range client.Follow[T](ctx, c, "http://n1/watch", "1") {
		return event, err
	}
	panic("Follow has ended without an error")
}

func TestFollowRefusesARenamedField(t *testing.T) {
	for value, missing := range map[string]string{
		`{"payer":"a","sum":{"Euros":5}}`:                      "total",
		`{"buyer":"a","total":{"Euros":5}}`:                    "payer",
		`{"payer":"a","total":{"Cents":500}}`:                  "Euros",
		`{"Tip":{"Cents":500}}`:                                "Euros",
		`{"Parts":[{"Euros":5},{"Cents":500}]}`:                "Euros",
		`{"Taxes":{"city":{"Euros":5},"state":{"Cents":500}}}`: "Euros",
	} {
		event, err := followOne[payment](t.Context(), value)
		require.ErrorContains(t, err, `lacks the field "`+missing+`"`, value)
		require.Equal(t, "1", event.Cursor, "a corrected reader gets the event again")
	}
}

func TestFollowAcceptsAddedAndOmittedFields(t *testing.T) {
	for _, value := range []string{
		`{"payer":"a","total":{"Euros":5,"Currency":"EUR"},"added":1e999}`,
		`{"PAYER":"a","Total":{"euros":5},"added":1}`,
		`{"total":{"Euros":5},"Tip":{},"Parts":null}`,
		`{"total":{"Euros":5},"Raw":[{"Cents":1}],"Own":{"Cents":1}}`,
	} {
		event, err := followOne[payment](t.Context(), value)
		require.NoError(t, err, value)
		require.Equal(t, 5, event.Value.Total.Euros)
	}
}

type streamDecoding struct{ Euros int }

func (*streamDecoding) UnmarshalJSONFrom(d *jsontext.Decoder) error { return d.SkipValue() }

func TestFollowKnowsEmbeddingTagsAndStreamingDecoders(t *testing.T) {
	type order struct {
		Total amount         `json:",embed"`
		Rest  map[string]int `json:",embed"`
		Own   streamDecoding
	}
	event, err := followOne[order](t.Context(), `{"Euros":5,"Own":{"Cents":1},"Added":2}`)
	require.NoError(t, err)
	require.Equal(t, order{Total: amount{5}, Rest: map[string]int{"Added": 2}}, event.Value)

	_, err = followOne[order](t.Context(), `{"Cents":500,"Own":{}}`)
	require.ErrorContains(t, err, `lacks the field "Euros"`)
}

// FuzzEventValue: whatever Follow has accepted, it also accepts from a service with the same type.
func FuzzEventValue(f *testing.F) {
	f.Add(`{"payer":"a","Number":"1","total":{"Euros":5},"Parts":[{}],"Taxes":{"a":{}},"Raw":[1],"added":1}`)
	f.Add(`{"Tip":{"Cents":500}}`)
	f.Fuzz(func(t *testing.T, value string) {
		event, err := followOne[payment](t.Context(), value)
		if err != nil {
			return
		}
		if encoded, err := json.Marshal(event.Value); err == nil {
			_, err = followOne[payment](t.Context(), string(encoded))
			require.NoError(t, err)
		}
	})
}
