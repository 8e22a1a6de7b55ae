package statetype

import (
	"bytes"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/typed/internal/eventlog"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// testLog has the form of a typed.Log.
type testLog struct{ events eventlog.Log }

func (l *testLog) MarshalBinary() ([]byte, error) { return l.events.Encode(), nil }

func (l *testLog) UnmarshalBinary(b []byte) (err error) {
	l.events, err = eventlog.Decode(b)
	return err
}

func typeFor[S any](t *testing.T, o Options) *Type {
	typ, err := New(reflect.TypeFor[S](), o)
	require.NoError(t, err)
	return typ
}

func TestADraftOnlyPinsALargeLog(t *testing.T) {
	type state struct{ Logs map[string]*testLog }
	typ := typeFor[state](t, Options{})
	for _, events := range []int{0, 1, 600, 650, 20_000} { // around a length of two bytes, and beyond
		s := state{map[string]*testLog{"a": {}, "b": {}}}
		add := func() {
			for _, l := range s.Logs {
				l.events.Append(1, time.Unix(1, 0), "key", strings.Repeat("v", 97))
			}
		}
		for range events {
			add()
		}
		want, err := typ.packed.Append(nil, &s)
		require.NoError(t, err)

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		drafted, err := typ.Draft(&s, pack.OmitZero)
		runtime.ReadMemStats(&after)
		require.NoError(t, err)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(2<<20), "%d events", events)
		require.Nil(t, drafted.check, "a log need not be read back")

		add()
		var got bytes.Buffer
		require.NoError(t, drafted.Draft.Save(t.Context(), &got))
		require.True(t, bytes.Equal(want, got.Bytes()), "%d events", events)
	}
}

func TestFailedAppendsCopyAFullLogOnlyOnce(t *testing.T) {
	type logged struct{ Events testLog }
	typ, state := typeFor[logged](t, Options{}), new(logged)
	events := reflect.ValueOf(&state.Events.events).Elem().FieldByName("events")
	for events.Len() < 100 || events.Len() < events.Cap() {
		state.Events.events.Append(1, time.Unix(1, 0), "", "")
	}
	end := state.Events.events.End()
	var s Savepoint
	appendAndRollBack := func() (array uintptr) {
		s.Begin(typ, state)
		defer s.RollBack()
		state.Events.events.Append(2, time.Unix(2, 0), "", "")
		return events.Pointer()
	}

	appendAndRollBack()

	grown := events.Pointer()
	require.Equal(t, grown, appendAndRollBack())
	require.Equal(t, end, state.Events.events.End())
}

func TestEnclosingSavepointUndoesCommittedCommands(t *testing.T) {
	type tagged struct {
		Count int
		Tags  map[string]int `codec:",small"`
	}
	typ := typeFor[tagged](t, Options{Atomic: true})
	state := typ.Empty().(*tagged)
	var all, one Savepoint
	run := func(tag string) {
		one.Begin(typ, state)
		state.Count++
		state.Tags[tag]++
	}
	all.Enclose(typ, state)

	run("kept")
	one.CommitInto(&all)
	run("failed")
	one.RollBack()
	require.Equal(t, &tagged{1, map[string]int{"kept": 1}}, state)

	all.RollBack()
	require.Equal(t, typ.Empty(), state)
}
