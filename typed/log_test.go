package typed

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// The log is compared with a list of all events, under appends, receipts and waiting readers.
func TestLogAndItsReadersMatchAListModel(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		text := func(most int) string {
			return fmt.Sprintf("%03b", r.IntN(8))[:r.IntN(most+1)]
		}
		var (
			l       eventLog
			readers readers
			keys    []string
			waiting = map[*waiting]uint64{} // and from where
			sent    = map[string]uint64{}
		)
		l.limit = uint64(100 + r.IntN(1000))
		for index := range raft.Index(100) {
			switch name := text(1); r.IntN(8) {
			case 0:
				p, _ := l.progressOf(name)
				sent[name] = p.count + r.Uint64N(l.count()-p.count+1)
				l.delivered(name, l.at(sent[name]))
			case 1:
				delete(sent, name)
				l.forget(name)
			case 2, 3:
				if prefix := text(3); readers.byPrefix[prefix] == nil {
					waiting[readers.add(prefix, l.end())] = l.count()
				}
			default:
				for range 1 + r.IntN(3) {
					keys = append(keys, text(3))
					l.add(storedEvent{index: index, time: int64(index), key: keys[len(keys)-1]})
				}
			}
			receipt{}.apply(&l)
			readers.notify(&l)

			needed := l.count()
			for _, count := range sent {
				needed = min(needed, count)
			}
			require.LessOrEqual(t, l.dropped.count, needed, "seed %d: what is not sent stays", seed)
			require.True(t, l.dropped.count == needed || l.bytesAfter(l.dropped.count) <= l.limit ||
				l.events[0].index == l.events[len(l.events)-1].index, "seed %d: the rest is bounded", seed)
			read, end := l.read(l.dropped, "", maxBatchEvents)
			require.Equal(t, position{uint64(len(keys)), l.end().stamp}, end)
			for i, e := range read {
				require.Equal(t, keys[int(l.dropped.count)+i], e.Key, "seed %d", seed)
			}
			for w, from := range waiting {
				at := readers.at
				if readers.byPrefix[w.prefix] != w {
					at = w.at
					delete(waiting, w)
				} else {
					require.Equal(t, l.end(), at, "seed %d", seed)
				}
				for _, key := range keys[from:at.count] {
					require.False(t, strings.HasPrefix(key, w.prefix), "seed %d: %q is passed", seed, key)
				}
			}
			restored, err := decodeLog(l.encode())
			require.NoError(t, err)
			require.Equal(t, l, restored, "seed %d", seed)
		}
	}
}

func TestReceiptFromBeforeARestoreSkipsNothing(t *testing.T) {
	var before, after eventLog
	before.add(storedEvent{index: 5, time: 1})
	after.add(storedEvent{index: 9, time: 2})
	after.delivered("d", before.end())
	require.Equal(t, []progress{{"d", 0}}, after.deliveries)
}

func TestALogThatNoLeaderTrimsIsBounded(t *testing.T) {
	var l eventLog
	value := strings.Repeat("v", defaultLogBytes-eventOverhead)
	for index := range raft.Index(untendedFactor + 5) {
		l.add(storedEvent{index: index, value: value})
	}
	require.Len(t, l.events, untendedFactor)
}

func TestADraftOnlyPinsALargeLog(t *testing.T) {
	type state struct{ Logs map[string]*Log[string] }
	typ := New[state]().state
	for _, events := range []int{0, 1, 600, 650, 20_000} { // around a length of two bytes, and beyond
		s := state{map[string]*Log[string]{"a": {}, "b": {}}}
		add := func() {
			for _, l := range s.Logs {
				l.Append(raft.Entry{Index: 1, Time: time.Unix(1, 0)}, "key", strings.Repeat("v", 95))
			}
		}
		for range events {
			add()
		}
		want, err := typ.packed.Append(nil, &s)
		require.NoError(t, err)

		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		drafted, err := typ.draft(&s, pack.OmitZero)
		runtime.ReadMemStats(&after)
		require.NoError(t, err)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(2<<20), "%d events", events)
		require.Nil(t, drafted.check, "a log need not be read back")

		add()
		var got bytes.Buffer
		require.NoError(t, drafted.draft.Save(t.Context(), &got))
		require.True(t, bytes.Equal(want, got.Bytes()), "%d events", events)
	}
}

func sampleLog() []byte {
	var l Log[string]
	l.SetLimit(150)
	for i, key := range []string{"a", "b", "c"} {
		l.Append(raft.Entry{Index: raft.Index(7 + i), Time: time.Unix(1e9, 0)}, key, "v")
	}
	receipt{Deliveries: map[string]Cursor{"hook": l.events.at(2).cursor()}}.apply(&l.events)
	return l.events.encode()
}

func TestFormatOfALog(t *testing.T) {
	require.Equal(t, "0196010193c9b5e39dd4b8b25e430104686f6f6b02"+
		"08808090bbbad6adf00d016202a176"+"09808090bbbad6adf00d016302a176",
		hex.EncodeToString(sampleLog()))
}

func FuzzLog(f *testing.F) {
	f.Add(sampleLog())
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := decodeLog(b)
		if err != nil {
			return
		}
		again, err := decodeLog(l.encode())
		require.NoError(t, err)
		require.Equal(t, l, again)
		l.add(storedEvent{index: 1})
		l.delivered("d", l.end())
		l.read(l.dropped, "", maxBatchEvents)
	})
}

// A reader on a process with an earlier program may be sent such an event.
func TestEventIsNotDecodedWithoutOneOfItsFields(t *testing.T) {
	type payment struct{ Euros int }
	type state struct{ Payments Log[payment] }
	f := Feed(New[state](), "payments", func(s *state) *Log[payment] { return &s.Payments })
	_, err := f.decode([]Event[[]byte]{{Value: []byte("\x81\xa5Cents\x05")}}, "")
	require.ErrorIs(t, err, raft.ErrFormat)
	require.ErrorContains(t, err, `has no field "Cents"`)
}

func TestRewriteLeavesAPinnedLogAndAllCursorsAlone(t *testing.T) {
	var l Log[string]
	require.NoError(t, l.UnmarshalBinary(sampleLog()))
	end, pinned := l.End(), l.events
	l.Rewrite(func(key string, value *string) { *value += key })
	require.Equal(t, sampleLog(), pinned.encode())
	require.Equal(t, end, l.End())
	require.Equal(t, pinned.deliveries, l.events.deliveries)
	require.Equal(t, "\xa2vc", l.events.events[1].value)
	again, err := decodeLog(l.events.encode())
	require.NoError(t, err)
	require.Equal(t, l.events, again, "a member that restores it counts the same bytes")
}
