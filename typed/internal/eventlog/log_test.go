package eventlog

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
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
			l       Log
			readers Readers
			keys    []string
			waiting = map[*Waiting]uint64{} // and from where
			sent    = map[string]uint64{}
		)
		l.limit = uint64(100 + r.IntN(1000))
		for index := range raft.Index(100) {
			switch name := text(1); r.IntN(8) {
			case 0:
				p := l.progressOf(name)
				sent[name] = p.count + r.Uint64N(l.count()-p.count+1)
				l.Delivered(name, l.at(sent[name]))
			case 1:
				delete(sent, name)
				l.Forget(name)
			case 2, 3:
				if prefix := text(3); readers.byPrefix[prefix] == nil {
					waiting[readers.Add(prefix, l.End())] = l.count()
				}
			default:
				for range 1 + r.IntN(3) {
					keys = append(keys, text(3))
					l.Append(index, time.Unix(0, int64(index)), keys[len(keys)-1], "")
				}
			}
			l.Trim()
			readers.Notify(&l)

			needed := l.count()
			for _, count := range sent {
				needed = min(needed, count)
			}
			require.LessOrEqual(t, l.dropped.count, needed, "seed %d: what is not sent stays", seed)
			require.True(t, l.dropped.count == needed || l.bytesAfter(l.dropped.count) <= l.limit ||
				l.events[0].index == l.events[len(l.events)-1].index, "seed %d: the rest is bounded", seed)
			read, end := l.Read(l.dropped, "", 1000)
			require.Equal(t, Position{uint64(len(keys)), l.End().stamp}, end)
			for i, e := range read {
				require.Equal(t, keys[int(l.dropped.count)+i], e.Key, "seed %d", seed)
			}
			for w, from := range waiting {
				at := readers.at
				if readers.byPrefix[w.prefix] != w {
					at = w.at
					delete(waiting, w)
				} else {
					require.Equal(t, l.End(), at, "seed %d", seed)
				}
				for _, key := range keys[from:at.count] {
					require.False(t, strings.HasPrefix(key, w.prefix), "seed %d: %q is passed", seed, key)
				}
			}
			restored, err := Decode(l.Encode())
			require.NoError(t, err)
			require.Equal(t, l, restored, "seed %d", seed)
		}
	}
}

func TestReceiptFromBeforeARestoreSkipsNothing(t *testing.T) {
	var before, after Log
	before.Append(5, time.Unix(0, 1), "", "")
	after.Append(9, time.Unix(0, 2), "", "")
	after.Delivered("d", before.End())
	require.Equal(t, []progress{{"d", 0}}, after.deliveries)
}

func TestALogThatNoLeaderTrimsIsBounded(t *testing.T) {
	var l Log
	value := strings.Repeat("v", defaultLogBytes-EventOverhead)
	for index := range raft.Index(untendedFactor + 5) {
		l.Append(index, time.Unix(0, 0), "", value)
	}
	require.Len(t, l.events, untendedFactor)
}

func FuzzLog(f *testing.F) {
	sample := Log{limit: 150}
	for index := range raft.Index(3) {
		sample.Append(index, time.Unix(1e9, 0), "key", "v")
	}
	sample.Delivered("hook", sample.at(2))
	sample.Trim()
	f.Add(sample.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := Decode(b)
		if err != nil {
			return
		}
		again, err := Decode(l.Encode())
		require.NoError(t, err)
		require.Equal(t, l, again)
		l.Append(1, time.Unix(0, 0), "", "")
		l.Delivered("d", l.End())
		l.Read(l.dropped, "", 1000)
	})
}
