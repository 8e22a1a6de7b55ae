package pack

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"reflect"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// amount comes back from zero with a pointer, like a decimal. It can't read 13 back.
type amount struct{ n *big.Int }

func (a amount) MarshalBinary() ([]byte, error) {
	if a.n == nil {
		return []byte("0"), nil
	}
	return a.n.MarshalText()
}

func (a *amount) UnmarshalBinary(b []byte) error {
	a.n = new(big.Int)
	if string(b) == "13" {
		return errors.New("unlucky")
	}
	return a.n.UnmarshalText(b)
}

// ownKey is a key that is not flat.
type ownKey struct{ s string }

func (k ownKey) MarshalBinary() ([]byte, error)  { return []byte(k.s), nil }
func (k *ownKey) UnmarshalBinary(b []byte) error { k.s = string(b); return nil }

type (
	flatItem struct {
		Name string
		At   time.Time
		Pair [2]int16
	}
	deepItem struct {
		Data  []byte
		Price amount
		Next  *flatItem `codec:",unshared"`
	}
	// drafted has more than 15 fields, so its head grows after its holes were left.
	drafted struct {
		Flat     map[string]flatItem
		Deep     map[int32]deepItem
		Own      map[ownKey]bool
		List     []flatItem
		DeepList []deepItem
		Nested   map[string][]int64
		Twice    map[int16]map[uint64]string
		Lists    [2][][]string

		A, B, C, D, E, F, G, H, Z string
	}
)

// filler makes values, and overwrites all memory of those that it has made before.
type filler struct{ *rand.Rand }

func newFiller(seed uint64) filler { return filler{rand.New(rand.NewPCG(seed, 0))} }

// fill lets a collection be large once in so many times.
func (f filler) fill(v reflect.Value, oneIn int) {
	length := f.IntN(4)
	if k := v.Kind(); (k == reflect.Map || k == reflect.Slice) && f.IntN(oneIn) == 0 {
		length += large - 1
		oneIn *= 50
	}
	switch p := v.Addr().Interface().(type) {
	case *time.Time:
		*p = time.Unix(f.Int64N(1<<35), 0).UTC()
		return
	case *amount:
		*p = [...]amount{{}, {new(big.Int)}, {big.NewInt(14 + f.Int64N(99))}}[f.IntN(3)]
		return
	case *ownKey:
		p.s = fmt.Sprint(f.Uint32())
		return
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(f.IntN(2) == 0)
	case reflect.String:
		v.SetString(fmt.Sprintf("%0*d", [...]int{0, 0, 31, 32, 255, 256, 3000}[f.IntN(7)], f.IntN(2000)))
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		f.fill(v.Elem(), oneIn)
	case reflect.Struct:
		for _, field := range v.Fields() {
			f.fill(field, oneIn)
		}
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice && v.IsNil() {
			v.Set(reflect.MakeSlice(v.Type(), length, length))
		}
		for i := range v.Len() {
			f.fill(v.Index(i), oneIn)
		}
	case reflect.Map:
		if v.IsNil() {
			v.Set(reflect.MakeMap(v.Type()))
		}
		f.fillMap(v, length, oneIn)
	default:
		if n := int64(f.Uint64()) >> f.IntN(64); v.CanInt() {
			v.SetInt(n)
		} else {
			v.SetUint(uint64(n))
		}
	}
}

func (f filler) fillMap(v reflect.Value, length, oneIn int) {
	for _, key := range v.MapKeys() {
		elem := reflect.New(v.Type().Elem()).Elem()
		elem.Set(v.MapIndex(key))
		f.fill(elem, 1000)
		v.SetMapIndex(key, elem)
	}
	for v.Len() < length {
		key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		f.fill(key, oneIn)
		f.fill(elem, oneIn)
		v.SetMapIndex(key, elem)
	}
}

func stateFor[T any](t *testing.T) *Type {
	typ, err := Compile(reflect.TypeFor[T](), Rules{Lasting: true, Tables: true})
	require.NoError(t, err)
	return typ
}

func draftOf(t *testing.T, typ *Type, v any, z Zeros) *Draft {
	d, err := typ.Draft(v, z)
	require.NoError(t, err)
	return d
}

func saved(t *testing.T, d *Draft) []byte {
	var b bytes.Buffer
	require.NoError(t, d.Save(t.Context(), &b))
	return b.Bytes()
}

func appended(t *testing.T, typ *Type, v any, z Zeros) []byte {
	b, err := typ.AppendWith(nil, v, z)
	require.NoError(t, err)
	return b
}

func TestDraftIsUnaffectedByLaterChanges(t *testing.T) {
	slow.Test(t)
	typ, holes := stateFor[drafted](t), 0
	outline := NewOutline([]Named{{Type: typ, GoType: reflect.TypeFor[drafted]()}})
	for seed := range uint64(9) {
		f, z := newFiller(seed), Zeros(seed%3)
		var v, again drafted
		f.fill(reflect.ValueOf(&v).Elem(), 2)
		want, d := appended(t, typ, &v, z), draftOf(t, typ, &v, z)
		f.fill(reflect.ValueOf(&v).Elem(), 1000)
		holes += len(d.holes)

		require.NoError(t, d.Check(t.Context(), new(drafted)))
		require.NoError(t, outline.CheckDraft(t.Context(), nil, d))
		require.True(t, bytes.Equal(want, saved(t, d)), "seed %d", seed)
		require.NoError(t, typ.DecodeOnto(nil, iotest.HalfReader(bytes.NewReader(want)), &again))
		require.True(t, bytes.Equal(want, appended(t, typ, &again, z)), "seed %d", seed)

		short, long := want[:f.IntN(len(want))], append(want, 0)
		require.ErrorIs(t, typ.DecodeOnto(nil, bytes.NewReader(short), new(drafted)), errShort)
		require.ErrorContains(t, typ.DecodeOnto(nil, bytes.NewReader(long), new(drafted)), "follow")
	}
	require.Greater(t, holes, 20)
}

func TestChecksAndInspectionsCoverLargeCollectionsOfADraft(t *testing.T) {
	type (
		wide struct {
			Counts map[int]int64
			Prices []amount
			Times  map[int]time.Time
		}
		narrow struct {
			Counts map[int]int8
			Prices []amount
			Times  map[int]time.Time
		}
	)
	v := wide{map[int]int64{}, make([]amount, large), map[int]time.Time{}}
	for i := range large + 1 {
		v.Counts[i], v.Times[i] = int64(i), time.Time{}
	}
	v.Prices[large-1].n, v.Times[7] = big.NewInt(13), time.Unix(1, 0).In(time.FixedZone("", 3600))
	d := draftOf(t, stateFor[wide](t), &v, OmitZero)
	found := d.Inspect(&v)
	clear(v.Times)

	require.Len(t, found.later, 1)
	require.Contains(t, fmt.Sprint(found.Losses()), "wide.Times[] is a time in a zone")
	require.ErrorContains(t, d.Check(t.Context(), new(wide)), "unlucky")
	outline := NewOutline([]Named{{Type: stateFor[narrow](t), GoType: reflect.TypeFor[narrow]()}})
	require.ErrorContains(t, outline.CheckDraft(t.Context(), nil, d), `in the field "Counts"`)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, d.Save(ctx, new(bytes.Buffer)), context.Canceled)
	require.ErrorIs(t, d.Check(ctx, new(wide)), context.Canceled)
}

// table is like a typed.Map.
type table[K comparable, V any] struct {
	_ [0]func(K) V
	Table
}

func TestATableIsWrittenLikeAGoMap(t *testing.T) {
	likeAGoMap[string, flatItem](t)
	likeAGoMap[int64, deepItem](t)
	likeAGoMap[int16, *flatItem](t)
	likeAGoMap[uint64, []amount](t)
}

func likeAGoMap[K comparable, V any](t *testing.T) {
	type (
		plain   struct{ M map[K]V }
		ordered struct{ M table[K, V] }
	)
	plainType, orderedType := stateFor[plain](t), stateFor[ordered](t)
	f, model, keys := newFiller(1), plain{map[K]V{}}, []K(nil)
	var v ordered
	drafts := map[*Draft][]byte{}
	for i := range 600 {
		var key K
		var value V
		f.fill(reflect.ValueOf(&key).Elem(), 1000)
		if i > 0 && f.IntN(4) == 0 {
			key = keys[f.IntN(len(keys))]
			delete(model.M, key)
			v.M.Delete(&key)
			continue
		}
		newFiller(uint64(i)).fill(reflect.ValueOf(&value).Elem(), 1000)
		keys, model.M[key] = append(keys, key), value
		var given, got V
		newFiller(uint64(i)).fill(reflect.ValueOf(&given).Elem(), 1000)
		v.M.Set(&key, &given)
		require.True(t, v.M.Get(&key, &got))
		f.fill(reflect.ValueOf(&given).Elem(), 1000)
		f.fill(reflect.ValueOf(&got).Elem(), 1000)
		if z := Zeros(len(drafts) % 3); f.IntN(50) == 0 {
			drafts[draftOf(t, orderedType, &v, z)] = appended(t, plainType, &model, z)
		}
	}
	require.Greater(t, len(drafts), 3)
	for d, want := range drafts {
		require.True(t, bytes.Equal(want, saved(t, d)), "%T", v)
		var again ordered
		require.NoError(t, orderedType.Decode(want, &again))
		require.True(t, bytes.Equal(want, appended(t, orderedType, &again, d.zeros)), "%T", v)
	}
}

func TestATableHoldsOnlyWhatCanBeRead(t *testing.T) {
	var v table[string, amount]
	require.PanicsWithValue(t, "typed: a value can't be stored in a Map: UnmarshalBinary of "+
		"pack.amount: unlucky", func() { v.Set(new("a"), &amount{big.NewInt(13)}) })
	require.Zero(t, v.Len())

	decode := func(b ...byte) error {
		return stateFor[table[int8, int8]](t).Decode(b, new(table[int8, int8]))
	}
	require.ErrorContains(t, decode(codeMap+2, 1, 1, 1, 2), "twice")
	require.ErrorContains(t, decode(codeMap+1, 1, codeUint8, 200), "does not fit")
}

// A table and a stream accept what a Go map and a slice of bytes do.
func FuzzDecodeTable(f *testing.F) {
	f.Add([]byte{codeMap + 2, 0xff, codeList + 1, codeString + 1, 'a', 1, codeNil})
	f.Add([]byte{codeMap16 + 1, 0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		var plain map[int16][]string
		var ordered table[int16, []string]
		plainType, orderedType := stateFor[map[int16][]string](t), stateFor[table[int16, []string]](t)
		want := plainType.Decode(b, &plain)
		got := orderedType.DecodeOnto(nil, bytes.NewReader(b), &ordered)
		require.Equal(t, want == nil, got == nil, "%v, %v", want, got)
		if got == nil && len(plain) > 0 {
			require.Equal(t, appended(t, plainType, &plain, OmitZero),
				appended(t, orderedType, &ordered, OmitZero))
		}
	})
}
