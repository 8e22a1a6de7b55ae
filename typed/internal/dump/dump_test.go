package dump

import (
	"container/list"
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode"

	"github.com/stretchr/testify/require"
)

func written[T any](t *testing.T, v T) string {
	t.Helper()
	var b strings.Builder
	require.NoError(t, Write(&b, &v, Options{}))
	require.True(t, json.Valid([]byte(b.String())), b.String())
	return b.String()
}

type color int

func (c color) MarshalText() ([]byte, error) { return []byte([]string{"red", "green"}[c]), nil }

type owned struct{ Owner string }

func TestOrdinaryValuesMatchEncodingJSON(t *testing.T) {
	type job struct {
		owned
		ID      uint64    `json:"id,string"`
		Until   time.Time `json:"until,omitzero"`
		Note    string    `json:",omitempty"`
		At      time.Time
		Bytes   []byte
		Array   [2]byte
		Nil     []int
		Next    *job
		Floats  []float32
		Colors  map[color]color
		Numbers map[int]bool
		Address netip.Addr
		Big     *big.Int
	}
	v := job{
		owned: owned{"ann \"é\"\n"}, ID: math.MaxUint64, At: time.Unix(1e9, 5).UTC(), Bytes: []byte{0, 255},
		Next: &job{Note: "x"}, Floats: []float32{0.1, 1e30}, Colors: map[color]color{0: 1},
		Numbers: map[int]bool{10: true, -2: false}, Address: netip.IPv6Loopback(), Big: big.NewInt(7),
	}
	want, err := json.Marshal(v)
	require.NoError(t, err)
	require.Equal(t, string(want), written(t, v))
}

type redacted struct{ Secret string }

func (redacted) MarshalJSON() ([]byte, error) { return []byte(`"***"`), nil }

func TestAllThatIsStoredIsShown(t *testing.T) {
	type seat struct{ Row, Number int }
	type user struct {
		Hash  string `json:"-"`
		Cache int    `codec:"-"`
		Alias string `json:"Hash"`
	}
	require.Equal(t, `{"Hash":"h","Hash_":"a"}`, written(t, user{"h", 1, "a"}))
	require.Equal(t, `{"Secret":"s"}`, written(t, redacted{"s"}))
	require.Equal(t, `["NaN","+Inf","-Inf"]`, written(t, []float64{math.NaN(), math.Inf(1), math.Inf(-1)}))
	require.Equal(t, `{"{\"Row\":1,\"Number\":2}":3}`, written(t, map[seat]int{{1, 2}: 3}))
	require.Equal(t, `{"true":1}`, written(t, map[bool]int{true: 1}))
	require.Equal(t, "{\"\ufffda\\\\xfe\":2,\"\ufffda\\\\xff\":1}", written(t, map[string]int{"a\xff": 1, "a\xfe": 2}))
	require.Equal(t, `"\u001b[2J\u009b\u202e\u007f"`, written(t, "\x1b[2J\u009b\u202e\x7f"))
	require.Equal(t, `"10000-01-01T00:00:00Z"`, written(t, time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)))
	require.Equal(t, `5`, written(t, color(5)), "its MarshalText panics")
}

func TestDumpOfPrivateStructuresTerminates(t *testing.T) {
	type node struct{ left, right *node }
	type state struct {
		mu    sync.Mutex
		order *list.List
		graph *node
	}
	s := &state{order: list.New()}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.order.PushBack("first")
	for range 100 { // there are 2^100 paths
		s.graph = &node{s.graph, s.graph}
	}
	text := written(t, s)
	require.Contains(t, text, `"Value":"first"`)
	require.NotContains(t, text, "mu")
	require.Less(t, len(text), 10_000)

	for range maxDepth {
		s.graph = &node{left: s.graph}
	}
	require.ErrorIs(t, Write(&strings.Builder{}, s, Options{}), errDepth)
}

type brokenPipe struct{}

func (brokenPipe) Write([]byte) (int, error) { return 0, errors.ErrUnsupported }

func TestWritingStreamsAndStopsAtAnError(t *testing.T) {
	endless := List(func(yield func(any) bool) {
		for yield(new(1)) {
		}
	})
	require.ErrorIs(t, Write(brokenPipe{}, &endless, Options{}), errors.ErrUnsupported)
}

func FuzzQuote(f *testing.F) {
	for _, seed := range []string{"", "plain", "\xff\\x", "\ufffd\\xff", "\x00\"\U000e0001"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		quoted := Quote(text)
		require.False(t, strings.ContainsFunc(quoted, func(r rune) bool { return !unicode.IsPrint(r) }))
		var back string
		require.NoError(t, json.Unmarshal([]byte(quoted), &back))
		if escaped, ok := strings.CutPrefix(back, escapedMark); ok {
			back, _ = strconv.Unquote(`"` + escaped + `"`)
		}
		require.Equal(t, text, back)
	})
}
