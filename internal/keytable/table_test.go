package keytable

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const replyResult = 0

func hashOf(short []byte) (h Hash) {
	copy(h[:], short)
	return h
}

// plainTable does what FORMAT.md says, in the most direct way.
type plainTable struct {
	records []Record
	replies []string // empty: dropped
}

func (p *plainTable) apply(r Record, l Limits, reply string) (kind byte, stored string) {
	for len(p.records) > 0 && r.at-p.records[0].at > int64(l.Keep) {
		p.records, p.replies = p.records[1:], p.replies[1:]
	}
	switch i := slices.IndexFunc(p.records, func(o Record) bool { return o.key == r.key }); {
	case i >= 0 && p.records[i].command != r.command:
		return ReplyReused, ""
	case i >= 0 && p.replies[i] == "":
		return ReplyLost, ""
	case i >= 0:
		return replyResult, p.replies[i]
	case len(p.records) >= int(l.Keys):
		return ReplyFull, ""
	}
	p.records, p.replies = append(p.records, r), append(p.replies, reply)
	for i, sum := len(p.replies)-1, 0; i >= 0; i-- {
		sum += len(p.replies[i])
		if sum > int(l.ResultBytes) {
			p.replies[i] = ""
		}
	}
	return replyResult, reply
}

func TestKeyTableMatchesTheSpecifiedFormat(t *testing.T) {
	kinds, lagged := map[byte]bool{}, false
	for seed := range uint64(5) {
		random, now := rand.New(rand.NewPCG(seed, 1)), int64(1e6)
		var table keyTable
		var plain plainTable
		for i := range 3000 {
			now += int64(random.IntN(4)) - 1 // a backup may hold times that are out of order
			if random.IntN(300) == 0 {
				now += int64(random.IntN(500))
			}
			l := Limits{Keep: 400 + random.Uint64N(3), Keys: 250 + random.Uint64N(3), ResultBytes: 1500}
			r := Record{hashOf(fmt.Append(nil, random.IntN(500))), Hash{byte(random.IntN(9) / 8)}, now}
			result := fmt.Sprint("\x00", i, strings.Repeat("x", random.IntN(9)))
			kind, stored := plain.apply(r, l, result)

			table.keep = l.Keep
			table.expire(now)
			reply := table.recall(r.key, r.command)
			if reply == nil {
				reply = table.refuseIfFull(now, l)
			}
			if reply == nil {
				table.add(r, result)
				table.trim(l)
				reply = []byte(result)
			}
			kinds[kind], lagged = true, lagged || len(table.numbers) > len(table.records)
			kept := plain.replies[len(plain.replies)-len(table.replies):]
			if reply[0] != kind || (kind == replyResult && string(reply) != stored) ||
				!slices.Equal(plain.records, table.records) || !slices.Equal(kept, table.replies) ||
				len(table.numbers) > 252 {
				t.Fatalf("seed %d, command %d: the reply is %q, want kind %d", seed, i, reply, kind)
			}
		}
	}
	require.Len(t, kinds, 4)
	require.True(t, lagged, "no command left expired keys to a later one")
}

func TestOneCommandSweepsFewKeys(t *testing.T) {
	table := keyTable{keyList: keyList{keep: 10}}
	for i := range 1000 {
		table.add(Record{key: hashOf(fmt.Append(nil, i)), at: int64(i / 999 * 5)}, "")
	}
	table.expire(11)
	require.Len(t, table.records, 1)
	require.Len(t, table.numbers, 1000-sweepKeys)
	for range 1000 / sweepKeys {
		table.expire(11)
	}
	require.Len(t, table.numbers, 1)
}

// Many small results leave an array with much room, in which large ones would stay reachable.
func TestDroppedResultsAreFreed(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	var table keyTable
	l := Limits{ResultBytes: 4 << 20}
	table.replies = make([]string, 0, 100_000)
	before := heap()
	for i := range 1000 {
		table.add(Record{key: hashOf(fmt.Append(nil, i))}, strings.Repeat("x", 64<<10))
		table.trim(l)
	}
	require.Less(t, heap()-before, 2*int64(l.ResultBytes))
	runtime.KeepAlive(table)
}
