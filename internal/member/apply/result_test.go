package apply

import (
	"encoding/gob"
	"errors"
	"fmt"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

type (
	reply struct {
		Previous *int64
		Value    []byte
		Tags     map[string]int
		At       time.Time
		Amount   *big.Int
		Addr     netip.Addr
		Ratio    float64
		Detail   any
		err      error
	}
	balance struct{ Cents, hidden int }
	count   struct{ N int }
	// claim is not registered with gob.
	claim struct {
		ID     int
		Until  time.Time
		Detail any
	}
	folder struct {
		Parent   *folder
		Children []*folder
	}
	limitError  struct{ Limit int }
	chainError  struct{ cause error }
	listError   []string
	unencodable struct{}
	watchers    struct {
		mu  sync.Mutex
		all map[int]int
	}
	generated struct{ N, sizeCache, hidden int }
)

func (e *limitError) Error() string            { return fmt.Sprint("more than ", e.Limit) }
func (e *chainError) Error() string            { return "because " + e.cause.Error() }
func (e listError) Error() string              { return fmt.Sprint([]string(e)) }
func (unencodable) GobEncode() ([]byte, error) { panic("not written yet") }
func (*generated) ProtoMessage()               {}

func init() {
	for _, v := range []any{reply{}, balance{}, count{}, &folder{}, &limitError{}, unencodable{},
		[]any{}, map[string]any{}} {
		gob.Register(v)
	}
}

// repeated applies a command with that result. It returns what a repetition gets after meanwhile,
// and what one gets after a restart; [ErrNoResult] stands for a lost result.
func repeated(t *testing.T, value any, meanwhile func()) (soon, afterRestart any) {
	m := &tape{result: func(string) any { return value }}
	l := newSessionLog(t, m)
	require.NoError(t, l.apply(begin(1), call(1, 1, "a"))[1].err)
	again := func() any {
		got := l.apply(call(1, 1, "a"))[0]
		require.Len(t, m.commands, 1)
		if got.err == nil {
			return got.value
		}
		require.ErrorIs(t, got.err, ErrNoResult)
		require.Equal(t, raft.Committed, raft.OutcomeOf(got.err))
		return ErrNoResult
	}
	meanwhile()
	soon = again()
	l.reload()
	return soon, again()
}

func TestFaithfulResultsSurviveARestart(t *testing.T) {
	for _, value := range []any{[]byte(nil), count{}, count{1}, balance{Cents: 1}, &limitError{5},
		&folder{Children: []*folder{{}}}, reply{At: time.Unix(5, 6)},
		reply{Previous: new(int64(1)), Value: []byte{1}, Tags: map[string]int{"a": 1, "b": 2, "c": 0},
			At: time.Unix(5, 6).UTC(), Amount: big.NewInt(7), Addr: netip.IPv6Loopback(), Detail: "x"},
		new("text"), &count{1}, folder{}, syscall.Errno(0), syscall.ENOENT, listError(nil), &generated{N: 1},
		claim{ID: 1}, &claim{ID: 1, Until: time.Unix(5, 6)}, []claim{{ID: 1}}, []claim(nil), map[string]claim{"a": {}}, struct{}{},
		claim{Detail: count{1}}, claim{Detail: count{2}}, reply{Detail: count{3}}, reply{Detail: count{4}},
	} {
		for range 2 { // a stream treats its first value differently
			soon, later := repeated(t, value, func() {})
			require.Equal(t, value, soon)
			require.Equal(t, value, later)
		}
	}
	_, later := repeated(t, math.NaN(), func() {})
	require.True(t, math.IsNaN(later.(float64)))
}

func TestOtherResultsAreEqualOrLost(t *testing.T) {
	root, loop, list, table := &folder{}, &chainError{}, []any{nil}, map[string]any{}
	far := &folder{}
	far.Parent = far
	for range 20 {
		far = &folder{Parent: far}
	}
	root.Children, loop.cause, list[0], table["self"] = []*folder{{Parent: root}}, loop, list, table
	resultOf(balance{Cents: 1}) // a faithful value says nothing about the next one of its type
	for name, value := range map[string]any{
		"nil error pointer": (*limitError)(nil), "opaque message": &generated{N: 1, hidden: 2},
		"Error panics": &chainError{}, "Error never ends": loop,
		"parent pointer": root, "distant cycle": far, "cyclic slice": list, "cyclic map": table,
		"unexported error": reply{err: errors.New("no money")}, "unexported number": balance{1, 2},
		"pointer to zero": reply{Previous: new(int64)}, "empty field": reply{Value: []byte{}},
		"negative zero": reply{Ratio: math.Copysign(0, -1)}, "empty slice": []string{},
		"unregistered in an interface": claim{Detail: claim{}}, "nested pointer": reply{Detail: new(1)},
		"nil pointer": (*folder)(nil), "nil element": &folder{Children: []*folder{nil}},
		"GobEncode panics": unencodable{}, "channel": make(chan int), "type": reflect.TypeFor[int](),
	} {
		t.Run(name, func(t *testing.T) {
			soon, later := repeated(t, value, func() {})
			require.True(t, reflect.DeepEqual(value, soon))
			require.True(t, later == any(ErrNoResult))
			_, loss := Stored(value)
			require.Equal(t, reflect.TypeOf(value), loss.Type)
			require.False(t, loss.OnlyType)
		})
	}
}

func TestHugeResultsAreLost(t *testing.T) {
	slow.Test(t)
	deep, doubling := &folder{}, &folder{}
	for range maxResultDepth {
		deep = &folder{Parent: deep}
	}
	for range 64 {
		doubling = &folder{Children: []*folder{doubling, doubling}}
	}
	for _, value := range []any{deep, doubling} {
		soon, _ := repeated(t, value, func() {})
		require.True(t, soon == any(ErrNoResult))
	}
}

func TestChangedResultIsNotRepeated(t *testing.T) {
	shared := &balance{1, 2}
	soon, _ := repeated(t, shared, func() { shared.hidden++ })
	require.Equal(t, ErrNoResult, soon)

	encoded := &limitError{1}
	soon, _ = repeated(t, encoded, func() { encoded.Limit++ })
	require.Equal(t, &limitError{1}, soon)

	sent := &generated{N: 1, hidden: 2}
	soon, _ = repeated(t, sent, func() { sent.sizeCache = 2 })
	require.Same(t, sent, soon)
}

func TestResultWithALockIsNotRead(t *testing.T) {
	w := &watchers{all: map[int]int{}}
	soon, later := repeated(t, w, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.all[1]++
	})
	require.Same(t, w, soon)
	require.Equal(t, ErrNoResult, later)
}
