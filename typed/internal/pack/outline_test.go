package pack

import (
	"fmt"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// outlinedBytes encodes itself, and accepts any bytes.
type outlinedBytes struct{ b []byte }

func (o outlinedBytes) MarshalBinary() ([]byte, error)  { return o.b, nil }
func (o *outlinedBytes) UnmarshalBinary(b []byte) error { o.b = b; return nil }

var outlinedLeaves = []any{false, int8(0), int16(0), int32(0), int64(0), uint8(0), uint16(0),
	uint32(0), uint64(0), float32(0), float64(0), "", []byte{}, [1]byte{}, [2]byte{}, time.Time{},
	outlinedBytes{}}

// drawReleases draws a type, and what the next release has made of it.
func drawReleases(t *rapid.T, depth int) (before, after reflect.Type) {
	pick := func(n int) int { return rapid.IntRange(0, n-1).Draw(t, "") }
	if pick(6) == 3 {
		before, _ = drawReleases(t, depth)
		after, _ = drawReleases(t, 1)
		return before, after
	}
	if depth == 0 {
		i := pick(len(outlinedLeaves))
		return reflect.TypeOf(outlinedLeaves[i]), reflect.TypeOf(outlinedLeaves[max(0, i-pick(3))])
	}
	a, b := drawReleases(t, pick(depth))
	wrap := func(how int, e reflect.Type) reflect.Type {
		switch k := e.Kind(); {
		case how == 0 && k != reflect.Pointer && k != reflect.Slice && k != reflect.Map:
			return reflect.PointerTo(e)
		case how == 1:
			return reflect.SliceOf(e)
		case how == 2, how == 3:
			return reflect.ArrayOf(how-1, e)
		case how == 4:
			return reflect.MapOf(reflect.TypeFor[string](), e)
		}
		c, _ := drawReleases(t, 0)
		return reflect.StructOf([]reflect.StructField{{Name: "A", Type: e},
			{Name: fmt.Sprint("B", pick(2)), Type: c}})
	}
	how := pick(8)
	return wrap(how, a), wrap(max(0, how-pick(4)/3), b)
}

func fillOutlined(t *rapid.T, v reflect.Value) {
	pick := func(n int) int { return rapid.IntRange(0, n-1).Draw(t, "") }
	if pick(5) == 2 {
		return
	}
	switch p := v.Addr().Interface().(type) {
	case *time.Time:
		*p = time.Unix(1, 0)
		return
	case *outlinedBytes:
		p.b = make([]byte, pick(3))
		return
	}
	edge := uint64(1)<<[...]int{7, 8, 15, 16, 31, 32, 63}[pick(7)] + uint64(pick(3)) - 1
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(int64(edge) * int64(1-2*pick(2)))
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(edge)
	case reflect.Float32, reflect.Float64:
		v.SetFloat(math.Pi)
	case reflect.String:
		v.SetString("A")
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillOutlined(t, v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), pick(3), 3))
		fallthrough
	case reflect.Array:
		for i := range v.Len() {
			fillOutlined(t, v.Index(i))
		}
	case reflect.Map:
		elem := reflect.New(v.Type().Elem()).Elem()
		fillOutlined(t, elem)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("A"), elem)
	case reflect.Struct:
		for i := range v.NumField() {
			fillOutlined(t, v.Field(i))
		}
	}
}

// outlineOf returns an outline as another member has it.
func outlineOf(t require.TestingT, goType reflect.Type) (*Type, *Outline) {
	compiled, err := Compile(goType, Rules{})
	require.NoError(t, err)
	o, err := DecodeOutline(NewOutline([]Named{{"", compiled, goType}}).Append(nil))
	require.NoError(t, err)
	return compiled, o
}

func TestOutlineAcceptsExactlyWhatIsDecoded(t *testing.T) {
	slow.Test(t)
	accepted, refused := 0, 0
	rapid.Check(t, func(t *rapid.T) {
		for range 10 {
			before, after := drawReleases(t, 3)
			for _, types := range [][2]reflect.Type{{before, before}, {before, after}, {after, before}} {
				writer, _ := outlineOf(t, types[0])
				reader, outline := outlineOf(t, types[1])
				v := reflect.New(types[0])
				fillOutlined(t, v.Elem())
				b, err := writer.Append(nil, v.Interface())
				require.NoError(t, err)
				want, got := reader.Decode(b, reflect.New(types[1]).Interface()), outline.Check(nil, b)
				require.Equal(t, want == nil, got == nil, "%x of %v into %v: %v; %v", b, types[0], types[1],
					want, got)
				if got != nil {
					refused++
				} else if types[0] != types[1] {
					accepted++
				}
			}
		}
	})
	require.Greater(t, min(accepted, refused), 50)
}

func TestOutlineFindsAFieldThatItLacks(t *testing.T) {
	type (
		tree1 struct{ Children map[string][]tree1 }
		tree2 struct {
			Children map[string][]*tree2
			Size     int
		}
		forest1 struct{ Trees []tree1 }
		forest2 struct{ Trees []tree2 }
	)
	_, before := outlineOf(t, reflect.TypeFor[forest1]())
	_, after := outlineOf(t, reflect.TypeFor[forest2]())
	require.True(t, before.LacksField(nil, after))
	require.False(t, after.LacksField(nil, before))
	require.False(t, after.LacksField(nil, after))
}

func TestAnOutlineThatHoldsAnotherDecodesItsValues(t *testing.T) {
	held := 0
	rapid.Check(t, func(t *rapid.T) {
		for range 10 {
			before, after := drawReleases(t, 3)
			for _, types := range [][2]reflect.Type{{before, before}, {before, after}, {after, before}} {
				writer, theirs := outlineOf(t, types[0])
				reader, ours := outlineOf(t, types[1])
				if !ours.Holds(nil, theirs) {
					require.NotEqual(t, types[0], types[1])
					continue
				}
				v := reflect.New(types[0])
				fillOutlined(t, v.Elem())
				b, err := writer.Append(nil, v.Interface())
				require.NoError(t, err)
				require.NoError(t, reader.Decode(b, reflect.New(types[1]).Interface()), types)
				if types[0] != types[1] {
					held++
				}
			}
		}
	})
	require.Greater(t, held, 10)
}

func FuzzDecodeOutline(f *testing.F) {
	_, tree := outlineOf(f, reflect.TypeFor[shapedTree]())
	f.Add(tree.Append(nil), []byte("\x81\xa8Children\x91\x81\xa2ID\x01"))
	f.Add([]byte{partStruct, 1, 0x81, 0x1c, 0x9d, 0xc5, 17, partPointer, 17}, []byte{1})
	f.Fuzz(func(t *testing.T, encoded, value []byte) {
		o, err := DecodeOutline(encoded)
		if err != nil {
			return
		}
		again, err := DecodeOutline(o.Append(nil))
		require.NoError(t, err)
		require.Equal(t, o, again)
		require.Equal(t, o.Check(nil, value) == nil, again.Check(nil, value) == nil)
		o.LacksField(nil, tree)
		tree.LacksField(nil, o)
		o.Holds(nil, o)
	})
}
