package apply

import (
	"encoding/gob"
	"fmt"
	"io"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// forgetType makes the process forget the type of value, as a restart does.
func forgetType(value any) {
	typesByID.Delete(resultTypeOf(reflect.TypeOf(value)).id)
	resultTypes.Delete(reflect.TypeOf(value))
}

func TestUnregisteredResultWaitsForItsType(t *testing.T) {
	m := &tape{result: func(string) any { return claim{ID: 7} }}
	l := newSessionLog(t, m)
	l.apply(keyed("k", "a"))
	l.reload()
	forgetType(claim{})

	err := l.apply(keyed("k", "a"))[0].err
	require.ErrorIs(t, err, ErrNoResult)
	require.ErrorContains(t, err, "gob.Register")
	require.Equal(t, raft.Committed, raft.OutcomeOf(err))

	l.last++
	require.NoError(t, l.a.Apply([]raft.Entry{{Term: 1, Index: l.last, Kind: raft.EntryCommand, Data: []byte("plain")}}, []Waiter{nil}))
	require.Equal(t, claim{ID: 7}, l.apply(keyed("k", "a"))[0].value)
	require.Len(t, m.commands, 2)

	var boxed any = claim{}
	require.ErrorContains(t, gob.NewEncoder(io.Discard).Encode(&boxed), "not registered", "that is up to the program")
}

func TestTypesOfOneNameAreNotConfused(t *testing.T) {
	first := func() any { type local struct{ A int }; return local{1} }()
	other := func() any { type local struct{ A, B int }; return local{1, 2} }()
	twin := func() any { type local struct{ A int }; return local{1} }()
	for _, value := range []any{first, other} {
		again, _ := Stored(value)
		require.True(t, again == value)
	}
	again, loss := Stored(twin)
	require.Nil(t, again)
	require.Contains(t, loss.Reason, "another type has the same name")
}

// The id is stored, so it never changes.
func TestIDOfAType(t *testing.T) {
	require.Equal(t, uint64(0x81d3d2880dd94b96), resultTypeOf(reflect.TypeFor[map[string][]*claim]()).id)
}

var newTypes atomic.Int64

// valueOfNewType returns a struct with one field, of a type that the process has not had.
func valueOfNewType(field any) any {
	name := fmt.Sprint("Field", newTypes.Add(1))
	v := reflect.New(reflect.StructOf([]reflect.StructField{{Name: name, Type: reflect.TypeOf(field)}})).Elem()
	v.Field(0).Set(reflect.ValueOf(field))
	return v.Interface()
}

func TestLateRegistrationTakesEffect(t *testing.T) {
	value := valueOfNewType(1)
	r, _ := resultOf(value)
	require.EqualValues(t, resultOfType, r.encoding()[0])
	gob.Register(value)
	for range registrationInterval {
		r, _ = resultOf(value)
	}
	require.EqualValues(t, resultGob, r.encoding()[0])
}

func TestLossIsReportedOnceForEachType(t *testing.T) {
	results := map[string]any{"a": valueOfNewType([]int{}), "b": valueOfNewType(new(0)), "stored": claim{}}
	var reported []reflect.Type
	for range 2 {
		l := newSessionLog(t, &tape{result: func(command string) any { return results[command] }})
		l.a.Loses = func(loss Loss) { reported = append(reported, loss.Type) }
		l.apply(keyed("1", "stored"), keyed("2", "a"), keyed("3", "a"), begin(1), call(1, 1, "b"))
	}
	require.Equal(t, []reflect.Type{reflect.TypeOf(results["a"]), reflect.TypeOf(results["b"])}, reported)
}

var leafTypes = []reflect.Type{reflect.TypeFor[bool](), reflect.TypeFor[int8](), reflect.TypeFor[uint8](), reflect.TypeFor[string](),
	reflect.TypeFor[float32](), reflect.TypeFor[time.Time](), reflect.TypeFor[*big.Int](), reflect.TypeFor[balance](),
	reflect.TypeFor[struct{}](), anyType}

func randomType(r *rand.Rand, depth int) reflect.Type {
	if depth == 0 {
		return leafTypes[r.IntN(len(leafTypes))]
	}
	inner := randomType(r, r.IntN(depth))
	switch r.IntN(6) {
	case 0:
		return reflect.PointerTo(inner)
	case 1:
		return reflect.SliceOf(inner)
	case 2:
		return reflect.ArrayOf(r.IntN(3), inner)
	case 3:
		return reflect.MapOf(reflect.TypeFor[string](), inner)
	}
	return reflect.StructOf([]reflect.StructField{{Name: "A", Type: inner}, {Name: "B", Type: randomType(r, depth-1)}})
}

// randomValue prefers the values that gob treats specially: zero, nil and empty ones.
func randomValue(r *rand.Rand, t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	samples := []any{true, int8(1), uint8(1), "a", float32(1.5), float32(math.Copysign(0, -1)), time.Unix(5, 6), time.Now(),
		big.NewInt(7), balance{1, 0}, balance{1, 2}, count{1}}
	r.Shuffle(len(samples), func(i, j int) { samples[i], samples[j] = samples[j], samples[i] })
	if r.IntN(4) == 0 {
		return v
	}
	for _, sample := range samples {
		if reflect.TypeOf(sample).AssignableTo(t) {
			v.Set(reflect.ValueOf(sample))
			return v
		}
	}
	switch t.Kind() {
	case reflect.Pointer:
		v.Set(randomValue(r, t.Elem()).Addr())
	case reflect.Slice, reflect.Array:
		if n := r.IntN(3); t.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(t, n, n))
		}
		for i := range v.Len() {
			v.Index(i).Set(randomValue(r, t.Elem()))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(t))
		for i := range r.IntN(3) {
			v.SetMapIndex(reflect.ValueOf(fmt.Sprint(i)), randomValue(r, t.Elem()))
		}
	case reflect.Struct:
		for i := range t.NumField() {
			v.Field(i).Set(randomValue(r, t.Field(i).Type))
		}
	}
	return v
}

// A lasting stream skips most checks. It must store exactly those values that a new encoder and decoder reproduce.
func TestStreamsAgreeWithNewEncoders(t *testing.T) {
	slow.Test(t)
	r := rand.New(rand.NewPCG(1, 2))
	stored := 0
	for i := range 600 {
		typ := randomType(r, 3)
		if i%2 == 0 {
			registerIfPossible(reflect.Zero(typ).Interface())
		}
		for range 20 {
			value := randomValue(r, typ).Interface()
			if new(result).setBasic(value) {
				continue
			}
			was, resultType := fingerprintOf(value), resultTypeOf(reflect.TypeOf(value))
			boxed, _ := newGobStream(resultType).encode(registeredForm, value, was)
			concrete, _ := newGobStream(resultType).encode(unregisteredForm, value, was)
			again, loss := Stored(value)
			require.Equal(t, boxed != nil || concrete != nil, loss.Type == nil, "%#v", value)
			if loss.Type == nil {
				stored++
				require.Equal(t, value, again)
				require.Equal(t, was, fingerprintOf(again), "%#v", value)
			}
		}
	}
	require.Greater(t, stored, 3000)
}

// registerIfPossible registers a type, unless gob has it already as a pointer or as a value.
func registerIfPossible(value any) {
	defer func() { _ = recover() }()
	gob.Register(value)
}
