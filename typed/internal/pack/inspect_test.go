package pack_test

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

func lossesOf[T any](t *testing.T, v *T) string {
	return strings.Join(lasting[T](t).Inspect(v, math.MaxInt).Losses(), "\n")
}

func TestLossesAreNamed(t *testing.T) {
	type (
		index struct{ Items map[string]*point }
		state struct {
			ByName, ByMail index
			Rights         map[string]map[string]bool
			List, Window   []int
			Count          int
			Counter        *int
			Defaults       []int `codec:",unshared"`
			Due            []time.Time
			Day            day
			ByPrice        map[decimal]bool
			ByAddr         map[netip.Addr]bool
			Tree           tree
		}
	)
	p, rights, list := &point{}, map[string]bool{}, []int{1, 2, 3}
	berlin, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	at, leaves := time.Unix(1e9, 0), []tree{{}}
	for want, s := range map[string]state{
		"state.ByMail.Items[] and state.ByName.Items[] share": {
			ByName: index{map[string]*point{"a": p}}, ByMail: index{map[string]*point{"b": p}}},
		"two values of state.Rights[] share": {
			Rights: map[string]map[string]bool{"a": rights, "b": rights}},
		"state.List and state.Window share":  {List: list[:1], Window: list[2:]},
		"state.Counter and state.List share": {List: list, Counter: &list[1]},
		"two values of state.Tree.Children":  {Tree: tree{[]tree{{leaves}, {leaves}}}},
		"state.Due[] is a time in a zone":    {Due: []time.Time{at.In(time.FixedZone("", 60))}},
		"state.Day is a time in a zone":      {Day: day{at.In(berlin)}},
		"state.ByPrice has a key":            {ByPrice: map[decimal]bool{{big.NewInt(1)}: true}},
	} {
		require.Contains(t, lossesOf(t, &s), want)
	}
	self := &state{}
	self.Counter = &self.Count
	require.Contains(t, lossesOf(t, self), "state and state.Counter share")

	require.Empty(t, lossesOf(t, &state{List: list[:1:1], Window: list[1:], Defaults: list,
		Due: []time.Time{{}, at.UTC()}, Day: day{at.In(time.FixedZone("", 60))},
		ByAddr: map[netip.Addr]bool{netip.IPv6Loopback(): true}}))
}

func TestAnInspectionIsBounded(t *testing.T) {
	require.Nil(t, lasting[[]*int](t).Inspect(new(make([]*int, 100)), 50))
	type fork struct{ Left, Right *fork }
	cycle := &fork{}
	cycle.Left, cycle.Right = cycle, cycle
	require.Nil(t, typeOf[fork]().Inspect(cycle, math.MaxInt))
}

// generator makes types and values. It sometimes uses a reference again, or a time in a zone.
type generator struct {
	*rand.Rand
	made  map[reflect.Type][]reflect.Value
	lossy bool // it has done so
}

var leafTypes = []reflect.Type{
	reflect.TypeFor[int](), reflect.TypeFor[string](), reflect.TypeFor[[]int](),
	reflect.TypeFor[*int](), reflect.TypeFor[map[string]int](), reflect.TypeFor[time.Time](),
	reflect.TypeFor[day](), reflect.TypeFor[nullID](),
	reflect.TypeFor[struct{ Price decimal }](), reflect.TypeFor[struct{ F fragile }](),
}

func (g *generator) newType(depth int) reflect.Type {
	if depth == 0 {
		return leafTypes[g.IntN(len(leafTypes))]
	}
	elem := g.newType(depth - 1)
	switch g.IntN(6) {
	case 0:
		return reflect.SliceOf(elem)
	case 1:
		return reflect.ArrayOf(2, elem)
	case 2:
		return reflect.MapOf(reflect.TypeFor[string](), elem)
	case 3:
		return reflect.PointerTo(elem)
	}
	fields := []reflect.StructField{{Name: "A", Type: elem}, {Name: "B", Type: elem}}
	return reflect.StructOf(append(fields, reflect.StructField{Name: "C", Type: g.newType(depth - 1)}))
}

func (g *generator) fill(v reflect.Value) {
	if g.IntN(5) == 0 {
		return
	}
	if earlier := g.made[v.Type()]; len(earlier) > 0 && g.IntN(12) == 0 {
		v.Set(earlier[g.IntN(len(earlier))])
		g.lossy = true
		return
	}
	at := time.Unix(g.Int64N(2e9), 0).UTC()
	switch p := v.Addr().Interface().(type) {
	case *int:
		*p = g.Int()
	case *string:
		*p = fmt.Sprint(g.Int())
	case *time.Time:
		*p = at
		if g.IntN(12) == 0 {
			*p, g.lossy = at.In(time.FixedZone("", 3600)), true
		}
	case *day:
		p.Time = at.In(time.FixedZone("", 3600*(1+g.IntN(3))))
	case *nullID:
		*p = nullID{byte(g.Int()), true}
	case *decimal:
		p.n = big.NewInt(1 + g.Int64N(100))
	case *fragile:
		p.b = new(byte(g.Int()))
	default:
		g.fillParts(v)
	}
}

func (g *generator) fillParts(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			g.fill(v.Field(i))
		}
		return
	case reflect.Array:
		g.fill(v.Index(0))
		g.fill(v.Index(1))
		return
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		g.fill(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2+g.IntN(2)))
		g.fill(v.Index(0))
		g.fill(v.Index(1))
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for _, key := range []string{"a", "b"}[:g.IntN(3)] {
			elem := reflect.New(v.Type().Elem()).Elem()
			g.fill(elem)
			v.SetMapIndex(reflect.ValueOf(key), elem)
		}
	}
	g.made[v.Type()] = append(g.made[v.Type()], reflect.ValueOf(v.Interface()))
}

// increment is a command that adds 1 to every int, on every path to it.
func increment(v reflect.Value) {
	switch v.Kind() {
	case reflect.Int:
		v.SetInt(v.Int() + 1)
	case reflect.Pointer:
		increment(v.Elem())
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			increment(v.Index(i))
		}
	case reflect.Struct:
		for i := 0; i < v.NumField() && v.Type().Field(i).IsExported(); i++ {
			increment(v.Field(i))
		}
	case reflect.Map:
		for _, key := range v.MapKeys() {
			elem := reflect.New(v.Type().Elem()).Elem()
			elem.Set(v.MapIndex(key))
			increment(elem)
			v.SetMapIndex(key, elem)
		}
	}
}

func TestARestoredValueIsEqualOrRefusedOrNamed(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(1500) {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), made: map[reflect.Type][]reflect.Value{}}
		goType := g.newType(1 + g.IntN(4))
		typ, err := pack.Compile(goType, pack.Rules{Lasting: true})
		if err != nil {
			seen["refused"]++
			continue
		}
		replayed, restored := reflect.New(goType), reflect.New(goType)
		g.fill(replayed.Elem())
		write := func(v reflect.Value, rule pack.Zeros) []byte {
			b, err := typ.AppendWith(nil, v.Interface(), rule)
			require.NoError(t, err, "seed %d", seed)
			return b
		}
		require.NoError(t, typ.Decode(write(replayed, pack.OmitZero), restored.Interface()))
		for _, rule := range []pack.Zeros{pack.OmitZero, pack.KeepZero, pack.OmitBlank} {
			require.True(t, slices.Equal(write(replayed, rule), write(restored, rule)), "seed %d", seed)
		}
		require.Empty(t, typ.Inspect(restored.Interface(), math.MaxInt).Losses(), "seed %d", seed)

		losses := typ.Inspect(replayed.Interface(), math.MaxInt).Losses()
		require.Equal(t, g.lossy, len(losses) > 0, "seed %d: %v: %q", seed, goType, losses)
		increment(replayed)
		increment(restored)
		if reflect.DeepEqual(replayed.Interface(), restored.Interface()) {
			seen["equal"]++
		} else {
			seen["named"]++
			require.NotEmpty(t, losses, "seed %d: %v", seed, goType)
		}
	}
	for _, outcome := range []string{"refused", "equal", "named"} {
		require.Greater(t, seen[outcome], 50, outcome)
	}
}
