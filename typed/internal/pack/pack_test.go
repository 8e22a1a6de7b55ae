package pack_test

import (
	"errors"
	"math"
	"math/big"
	"net/netip"
	"net/url"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"
	"unsafe"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

func typeOf[T any]() *pack.Type {
	typ, err := pack.Compile(reflect.TypeFor[T](), pack.Rules{})
	if err != nil {
		panic(err)
	}
	return typ
}

func decode[T any](b []byte, v *T) error      { return typeOf[T]().Decode(b, v) }
func decodeKnown[T any](b []byte, v *T) error { return typeOf[T]().DecodeKnown(b, v) }

func encode[T any](t require.TestingT, v T) []byte {
	b, err := typeOf[T]().Append(nil, &v)
	require.NoError(t, err)
	return b
}

// survives requires a value to come back as it was, and then to have the same encoding.
func survives[T any](t require.TestingT, v T) {
	b := encode(t, v)
	given := append([]byte{}, b...)
	var got T
	require.NoError(t, decode(given, &got))
	clear(given) // the value must not share them
	require.True(t, reflect.DeepEqual(v, got), "%#v came back as %#v", v, got)
	require.Equal(t, b, encode(t, got))
}

type (
	level uint8
	blob  []byte
	name  string
	point struct{ X, Y int16 }
	Inner struct {
		Text string `json:"-"`
		Ok   *bool  `json:"ok,omitempty"`
	}
	everything struct {
		Inner
		Bool     bool
		I        int
		I8       int8
		I64      int64
		U16      uint16
		U64      uint64
		F32      float32
		F64      float64
		Renamed  name `codec:"other"`
		Bytes    []byte
		Blob     blob
		Blobs    [][]byte
		Sum      [3]byte
		Levels   []level
		Pair     [2]level
		Points   [2]point
		Pointer  *point
		Pointers []*int32
		Lists    map[name][]string
		Nested   map[int8]map[string]*Inner
		ByPoint  map[point]Inner
		BySum    map[[2]byte]bool
		Set      map[string]struct{}
		Nothing  *struct{}
		Duration time.Duration
	}
)

func TestAnyValueRoundTrips(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { survives(t, rapid.Make[everything]().Draw(t, "value")) })
}

type (
	hidden struct{ Shown int }
	tree   struct{ Children []tree }
	forest map[string]forest
	chain  struct{ Next *chain }
	// set needs its map, so its zero value is not the same as an empty one.
	set struct{ has map[byte]bool }
)

func (s set) MarshalBinary() (b []byte, err error) {
	for i := range 256 {
		if s.has[byte(i)] {
			b = append(b, byte(i))
		}
	}
	if s.has['!'] {
		err = errors.New("no")
	}
	return b, err
}

func (s *set) UnmarshalBinary(b []byte) error {
	s.has = map[byte]bool{}
	for _, c := range b {
		s.has[c] = true
	}
	return nil
}

func TestEdgeCasesRoundTrip(t *testing.T) {
	survives(t, everything{})
	survives(t, everything{
		Inner: Inner{Ok: new(false)}, Bytes: []byte{}, Blob: blob{}, Blobs: [][]byte{nil, {}, {0}},
		Levels: []level{}, Pointer: &point{}, Pointers: []*int32{nil, new(int32(0))},
		Lists: map[name][]string{"": nil, "a": {}, "b": {""}}, Set: map[string]struct{}{},
		Nested: map[int8]map[string]*Inner{0: nil, 1: {}, 2: {"": nil, "a": {}}}, Nothing: &struct{}{},
	})
	survives(t, []byte(nil))
	survives(t, []byte{})
	survives(t, map[string][]byte{"nil": nil, "empty": {}})
	survives(t, map[string]string{"": "", "a": "\xff", "b": ""})
	survives(t, map[string]int(nil))
	survives(t, (*point)(nil))
	survives(t, &point{})
	survives(t, map[int]struct{ L []int }{1: {[]int{1}}, 2: {[]int{2}}, 3: {}})
	survives(t, forest{"a": {"b": nil, "c": {}}})
	survives(t, struct{}{})
	survives(t, struct{ hidden }{hidden{7}})
	survives(t, tree{[]tree{{}, {[]tree{}}}})
	survives(t, []int64{math.MinInt64, math.MinInt32 - 1, math.MinInt16 - 1, -129, -33, -32, 127, 128})
	survives(t, []uint64{255, 256, 65535, 65536, math.MaxUint32, math.MaxUint32 + 1, math.MaxUint64})
	survives(t, []float32{math.MaxFloat32, math.SmallestNonzeroFloat32, float32(math.Inf(-1))})
	survives(t, struct{ Zero float64 }{math.Copysign(0, -1)})
	for _, n := range []int{15, 16, 31, 32, 255, 256, 65535, 65536} {
		survives(t, strings.Repeat("a", n))
		survives(t, make([]byte, n))
		survives(t, make([]bool, n))
	}
	type marshaled struct {
		Addr  netip.Addr
		Set   set
		Names map[netip.Addr]*url.URL
	}
	survives(t, marshaled{Set: set{map[byte]bool{}}})
	survives(t, marshaled{netip.IPv6Loopback(), set{map[byte]bool{1: true}},
		map[netip.Addr]*url.URL{{}: nil, netip.IPv4Unspecified(): {Scheme: "a", Host: "b"}}})
}

func TestTimesKeepTheirInstant(t *testing.T) {
	survives(t, []*time.Time{nil, {}, new(time.Unix(0, 0).UTC()), new(time.Unix(-1, 1).UTC()),
		new(time.Unix(1<<34-1, 999_999_999).UTC()), new(time.Unix(1<<34, 1).UTC())})
	now := time.Now().In(time.FixedZone("east", 3600))
	var got time.Time
	require.NoError(t, decode(encode(t, now), &got))
	require.Equal(t, now.UTC(), got)
}

func TestEqualValuesHaveOneEncoding(t *testing.T) {
	type before struct {
		B map[string]int
		A string
	}
	type after struct {
		A     string
		Added everything
		When  time.Time
		Addr  netip.Addr
		B     map[string]int
		cache int `codec:"-"`
	}
	m := map[string]int{"c": 3, "a": 1, "b": 2}
	for range 20 {
		require.Equal(t, "\x82\xa1A\xa1x\xa1B\x83\xa1a\x01\xa1b\x02\xa1c\x03",
			string(encode(t, before{m, "x"})))
	}
	require.Equal(t, encode(t, before{m, "x"}), encode(t, after{A: "x", B: m, cache: 1}))
	require.Equal(t, encode(t, math.NaN()), encode(t, -math.NaN()))
}

func TestGoMsgpackReadsAndWritesTheSameFormat(t *testing.T) {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.TypeInfos = codec.NewTypeInfos([]string{"codec"})
	rapid.Check(t, func(t *rapid.T) {
		type dated struct {
			All  everything
			When time.Time
		}
		var ours, theirs dated
		v := dated{rapid.Make[everything]().Draw(t, "value"),
			time.Unix(rapid.Int64Range(-1<<35, 1<<35).Draw(t, "time"), 1).UTC()}
		v.All.ByPoint = nil // go-msgpack mixes up the structs of a map
		require.NoError(t, codec.NewDecoderBytes(encode(t, v), h).Decode(&theirs))
		require.True(t, reflect.DeepEqual(v, theirs))

		var b []byte
		v.All.Levels, v.All.Pair = nil, [2]level{}
		require.NoError(t, codec.NewEncoderBytes(&b, h).Encode(v))
		require.NoError(t, decode(b, &ours))
		require.Equal(t, encode(t, v), encode(t, ours))
	})
}

func TestNothingIsDroppedSilently(t *testing.T) {
	added := encode(t, struct {
		X    int
		Done *bool
		More map[string][]int
	}{1, new(false), map[string][]int{"a": {1, 2}}})
	require.ErrorContains(t, decode(added, new(point)), "Done")
	var known point
	require.NoError(t, decodeKnown(added, &known))
	require.Equal(t, point{X: 1}, known)

	require.Error(t, decode(encode(t, 1<<20), new(int16)))
	require.Error(t, decode(encode(t, -1), new(uint)))
	require.Error(t, decode(encode(t, 1.5), new(int)))
	require.Error(t, decode(encode(t, "1"), new(int)))
	require.Error(t, decode(encode(t, []int{1, 2, 3}), new([2]int)))
	require.Error(t, decode(append(encode(t, 1), 0), new(int)))
	require.Error(t, decode(nil, new(int)))
	require.Error(t, decode(encode(t, uint64(math.MaxUint64)), new(int64)))
	require.Error(t, decode(encode(t, 0.1), new(float32)))
	require.Error(t, decode(encode(t, "abcd"), new([3]byte)))
	require.Error(t, decode(encode(t, []byte("abcd")), new([3]byte)))
	require.EqualError(t, decode(encode(t, []struct{ X int }{{1 << 20}}), new([]point)),
		"field X of pack_test.point: an integer does not fit into a int16")
	whole := encode(t, rapid.Make[everything]().Example(1))
	typ := typeOf[everything]()
	for n := range whole {
		require.Error(t, typ.Decode(whole[:n], new(everything)))
	}
}

func TestWhatIsWrittenCanBeRead(t *testing.T) {
	typ, err := pack.Compile(reflect.TypeFor[tree](), pack.Rules{})
	require.NoError(t, err)
	var deepest []byte
	for deep := (tree{}); err == nil; deep = (tree{[]tree{deep}}) {
		var b []byte
		if b, err = typ.Append(nil, &deep); err == nil {
			deepest = b
		}
	}
	require.ErrorContains(t, err, "nested")
	require.NoError(t, decode(deepest, new(tree)))

	type fork struct{ Left, Right *fork }
	cycle := &fork{}
	cycle.Left, cycle.Right = cycle, cycle
	typ, _ = pack.Compile(reflect.TypeFor[fork](), pack.Rules{})
	_, err = typ.Append(nil, cycle)
	require.ErrorContains(t, err, "contains itself")

	typ, _ = pack.Compile(reflect.TypeFor[set](), pack.Rules{})
	_, err = typ.Append(nil, &set{map[byte]bool{'!': true}})
	require.ErrorContains(t, err, "MarshalBinary of pack_test.set: no")
}

func refusal[T any](r pack.Rules) string {
	if _, err := pack.Compile(reflect.TypeFor[T](), r); err != nil {
		return err.Error()
	}
	return ""
}

func TestTypesThatCannotRoundTripAreRefused(t *testing.T) {
	type (
		job     struct{ id int }
		queue   struct{ Jobs map[string][]job }
		stamped struct {
			time.Time
			Text string
		}
		shadowed struct {
			Inner
			Text string
		}
		sameTag struct {
			A int
			B int `codec:"A"`
		}
		omits struct {
			M map[int]int `codec:",omitempty"`
		}
		halfKey struct {
			A int
			B bool `codec:"-"`
		}
		points  []*point
		indexed struct {
			List  []point
			Index map[int]*point
		}
	)
	_ = job{}.id
	r := pack.Rules{Lasting: true}
	for _, c := range []struct{ got, want string }{
		{refusal[queue](r), "queue.Jobs[][].id is not exported"},
		{refusal[struct{ Mu sync.Mutex }](r), "is not exported"},
		{refusal[big.Int](r), "Int.neg is not exported"},
		{refusal[struct{ level }](r), "level is not exported"},
		{refusal[struct{ V any }](r), "V is an interface"},
		{refusal[[]error](r), "is an interface"},
		{refusal[struct{ F func() }](r), "F is a func"},
		{refusal[struct{ C chan int }](r), "C is a chan"},
		{refusal[complex128](r), "is a complex128"},
		{refusal[uintptr](r), "is a uintptr"},
		{refusal[unsafe.Pointer](r), "is a unsafe.Pointer"},
		{refusal[struct{ Zone *time.Location }](r), "Zone is a time zone"},
		{refusal[**int](r), "is a pointer to a ptr"},
		{refusal[*[]int](r), "is a pointer to a slice"},
		{refusal[struct{ *Inner }](r), "Inner is an embedded pointer"},
		{refusal[stamped](r), "stamped embeds time.Time"},
		{refusal[shadowed](r), `shadowed.Text is stored as "Text", like another field`},
		{refusal[sameTag](r), `sameTag.B is stored as "A"`},
		{refusal[omits](r), `omits.M has the option "omitempty"`},
		{refusal[map[*int]int](r), "has a *int in its keys"},
		{refusal[map[[1]float64]int](r), "has a float64 in its keys"},
		{refusal[map[struct{ T time.Time }]int](r), "has a time.Time in its keys"},
		{refusal[map[halfKey]int](r), "has a bool in its keys"},
		{refusal[indexed](r), "indexed.Index[] may point to the same pack_test.point as indexed.List[]"},
		{refusal[struct{ All, Near points }](r), "All[] may point to the same"},
		{refusal[chain](r), "chain.Next may point to the same"},
		{refusal[queue](pack.Rules{Foreign: true}), "is not exported"},
	} {
		require.Contains(t, c.got, c.want)
	}

	type allowed struct {
		List     []point
		Optional *point `codec:",unshared"`
		Accounts map[string]*Inner
		From, To *time.Time
		Min, Max *int
		Notify   func() `codec:"-"`
	}
	require.Empty(t, refusal[allowed](r))
	require.Empty(t, refusal[indexed](pack.Rules{}), "an argument or a result")
	require.Empty(t, refusal[struct {
		N *big.Int
		F func() `json:"-"`
	}](pack.Rules{Foreign: true}))
}

// FuzzDecode: whatever is accepted has an encoding that survives.
func FuzzDecode(f *testing.F) {
	f.Add(encode(f, everything{}))
	for seed := range 5 {
		f.Add(encode(f, rapid.Make[everything]().Example(seed)))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var v, again everything
		_ = decodeKnown(b, new(everything))
		if decode(b, &v) != nil {
			return
		}
		b = encode(t, v)
		require.NoError(t, decode(b, &again))
		require.Equal(t, b, encode(t, again))
	})
}
