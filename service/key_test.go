package service

import (
	"context"
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

func keyOf(scope string, header ...string) typed.DoOption {
	r := httptest.NewRequest("POST", "/", nil)
	r.Header["Idempotency-Key"] = header
	return Key(r, scope)
}

func TestAnAbsentKeyStaysAbsent(t *testing.T) {
	for _, header := range [][]string{nil, {""}, {" "}, {`""`}, {`"";a=1`}} {
		require.Equal(t, typed.Key(""), keyOf("ann", header...), header)
	}
}

func TestTheFormsOfAKey(t *testing.T) {
	for header, key := range map[string]string{
		`k1`: `k1`, `"k1"`: `k1`, `"k1";v=2`: `k1`, `"a\"b\\"`: `a"b\`, `"k1`: `"k1`, `a;b`: `a;b`,
	} {
		require.Equal(t, typed.Key(key), keyOf("", header), "as a program without Key has made it")
		require.Equal(t, keyOf("ann", key), keyOf("ann", header))
	}
}

func TestScopesShareNoKey(t *testing.T) {
	seen := map[typed.DoOption]bool{}
	for _, k := range [][2]string{
		{"", "ann:k"}, {"", "annk"}, {"ann", "k"}, {"bob", "k"}, {"an", "nk"}, {"ann:", "k"},
		{"ann", ":k"}, {"ann\x00", "k"}, {"", "k"},
	} {
		require.False(t, seen[keyOf(k[0], k[1])], k)
		seen[keyOf(k[0], k[1])] = true
	}
}

// The hash of this text is in the tables of running groups.
func TestAScopedKeyKeepsItsForm(t *testing.T) {
	require.Equal(t, typed.Key("ann\x00k"), keyOf("ann", "k"))
}

// direct applies commands without a group, one each second.
type direct struct {
	machine fsm.StateMachine
	index   raft.Index
}

func (d *direct) Apply(_ context.Context, cmd []byte, _ ...node.ApplyOption) (node.Result, error) {
	d.index++
	e := raft.Entry{Index: d.index, Time: time.Unix(1e9+int64(d.index), 0), Data: cmd}
	return node.Result{Value: d.machine.Apply(e)}, nil
}

func TestFullKeyTableSaysWhenToRetry(t *testing.T) {
	app := typed.New[int](typed.KeyLimits(time.Hour, 2, 0))
	same := typed.Command(app, "same", func(*int, raft.Entry, int) (int, error) { return 0, nil })
	to, w := &direct{machine: app.NewMachine()}, httptest.NewRecorder()
	for i := range 3 {
		n, err := same.Do(t.Context(), to, i, keyOf("ann", fmt.Sprint(i)))
		w = httptest.NewRecorder()
		Reply(w, n, err)
	}
	require.Equal(t, 503, w.Code)
	require.Equal(t, "3599", w.Header().Get("Retry-After"), "the first key is two seconds old")
}

func TestAnArgumentThatCantBeEncodedIsTheClientsMistake(t *testing.T) {
	type comment struct{ Replies []comment }
	app := typed.New[int]()
	post := typed.Command(app, "post", func(*int, raft.Entry, comment) (int, error) { return 0, nil })
	var thread comment
	for range 300 {
		thread = comment{[]comment{thread}}
	}
	n, err := post.Do(t.Context(), &direct{machine: app.NewMachine()}, thread)
	w := httptest.NewRecorder()
	Reply(w, n, err)
	require.Equal(t, 400, w.Code, err)
}
