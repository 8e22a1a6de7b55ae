package explore

import (
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
)

func TestListedFieldsExist(t *testing.T) {
	encoderOf(reflect.TypeFor[machine]())
	encoderOf(reflect.TypeFor[message.AppendEntries]())
	encoderOf(reflect.TypeFor[message.AppendEntriesReply]())
	encoderOf(reflect.TypeFor[message.Heartbeat]())
	listed := slices.Concat(writeNumbers, rounds, limits)
	for _, o := range omissions {
		listed = append(listed, o.fields...)
	}
	for _, name := range listed {
		require.True(t, knownFields[name], "key_fields_test.go lists %s, which is in no key", name)
	}
}

func TestKeyHasEveryFieldThatIsNotListed(t *testing.T) {
	type inner struct{ n uint32 }
	type fields struct {
		flag    bool
		text    string
		at      time.Duration
		span    time.Duration
		list    []inner
		pointer *inner
		table   map[string]inner
		err     error
	}
	seen := map[key]fields{}
	for _, f := range []fields{
		{}, {flag: true}, {text: "x"}, {span: grain}, {span: 2 * grain},
		{at: epoch - electionTimeout}, {at: epoch - grain}, {at: epoch}, {at: epoch + grain},
		{list: []inner{{}}}, {list: []inner{{1}}}, {pointer: &inner{}}, {pointer: &inner{1}},
		{table: map[string]inner{"x": {}}}, {table: map[string]inner{"x": {1}}},
		{table: map[string]inner{"y": {1}}}, {err: errors.New("x")}, {err: errors.New("y")},
	} {
		k := (&keyWriter{now: epoch}).derive(reflect.ValueOf(f))
		require.NotContains(t, seen, k, "%+v has the key of %+v", f, seen[k])
		seen[k] = f
	}
}

func TestKeyDoesNotDependOnTheClock(t *testing.T) {
	keyAt := func(now time.Duration) key {
		instants := map[string]time.Duration{"now": now, "soon": now + grain, "long ago": epoch - leap}
		return (&keyWriter{now: now + heartbeatInterval}).derive(reflect.ValueOf(instants))
	}
	require.Equal(t, keyAt(epoch), keyAt(epoch+leap))
}

// If a clone shared memory with its original, a step would change a state that was visited before.
func TestStepsLeaveStatesAsTheyAre(t *testing.T) {
	w := &world{members: 4, prefix: founded, terms: 2, safetyOnly: true,
		steps: times{replaceCByD: 1, command: 1, hangDisk: 1, takeSnapshot: 1, loseMessage: 0}}
	s := search{explorer: newExplorer(w)}
	start, err := s.begin()
	require.NoError(t, err)
	s.run(start, 1000)

	require.Greater(t, len(s.states.byNumber), 100)
	for k, number := range s.states.numbers {
		m := s.states.byNumber[number].machine
		s.states.keys.of, s.states.keys.now = m, m.now
		require.Equal(t, k, s.states.keys.derive(reflect.ValueOf(m)), "state %d", number)
	}
}
