package apply

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/keytable"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func keyed(key, command string) message.Session {
	return message.Session{Op: message.SessionKeyed, ID: message.KeyID(key), Command: []byte(command)}
}

// timedEntry is an entry with the second of its timestamp.
type timedEntry struct {
	message.Session
	second int64
}

func (l *sessionLog) applyTimed(list ...timedEntry) []outcome {
	entries, waiters, all := make([]raft.Entry, len(list)), make([]Waiter, len(list)), make([]outcome, len(list))
	for i, c := range list {
		l.last++
		entries[i] = raft.Entry{Term: 1, Index: l.last, Kind: raft.EntrySession, Time: time.Unix(c.second, 0), Data: c.Append(nil)}
		waiters[i] = &all[i]
	}
	require.NoError(l.t, l.a.Apply(entries, waiters))
	return all
}

// Attempts come late, in both forms, and to a full table. Batches, snapshots and postponed batches change no outcome.
func TestKeysAreAppliedOnceHoweverEntriesAreBatched(t *testing.T) {
	limits := SessionLimits{Sessions: 100, Answers: 100, Keys: keytable.Limits{Keep: 1e6, Keys: 4, ResultBytes: 1000}}
	var full, expired bool
	for seed := range uint64(20) {
		chance, single, batched := rand.New(rand.NewPCG(seed, 0)), &tape{}, &batchTape{}
		a, b := &sessionLog{t: t, a: NewWithLimits(single, 0, limits)}, &sessionLog{t: t, a: NewWithLimits(batched, 0, limits)}
		results := map[string]outcome{}
		for second := int64(100); second < 200; {
			var list []timedEntry
			for range 1 + chance.IntN(12) {
				second += chance.Int64N(3)
				first := second - chance.Int64N(20)
				c := keyed(fmt.Sprint(first), fmt.Sprint(first))
				if first%5 != 0 {
					c.Expires = (first + 10) * 1000
				}
				if second < 108 || chance.IntN(5) == 0 {
					list, c = append(list, timedEntry{message.Session{Op: message.SessionBegin, ID: c.ID}, second}), *c.InSession()
				}
				list = append(list, timedEntry{c, second - chance.Int64N(3)})
			}
			b.a.sessions.begin()
			b.a.sessions.takeAt(&list[0].Session, b.last+1, time.Unix(second, 0))
			b.a.sessions.rollBack()
			for i, got := range b.applyTimed(list...) {
				require.Equal(t, a.applyTimed(list[i])[0], got, "seed %d", seed)
				full, expired = full || errors.Is(got.err, raft.ErrBusy), expired || errors.As(got.err, new(callerr.KeyExpired))
				require.NotErrorIs(t, got.err, ErrNoResult, "seed %d", seed)
				if command := string(list[i].Command); got.err == nil && command != "" {
					if first, repeated := results[command]; repeated {
						require.Equal(t, first, got, "seed %d", seed)
					}
					results[command] = got
				}
			}
			if chance.IntN(3) == 0 {
				b.reload()
				b.a.time = a.a.time
			}
		}
		require.Len(t, single.commands, len(results), "seed %d", seed)
		require.Equal(t, a.a.sessions.encode(), b.a.sessions.encode(), "seed %d", seed)
	}
	require.True(t, full && expired)
}

func TestSnapshotPinsTheKeysWithoutCopyingThem(t *testing.T) {
	l := newSessionLog(t, &tape{})
	add := func(prefix string, second int64) {
		for i := range 2000 {
			l.applyTimed(timedEntry{keyed(fmt.Sprint(prefix, i), "a"), second})
		}
	}
	add("old", 1)
	add("recent", 1000)
	want := l.a.sessions.encode()

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	cut, err := l.a.Pin(true)
	runtime.ReadMemStats(&after)
	require.NoError(t, err)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(len(want)))

	add("new", 4000) // the old keys expire
	require.Equal(t, want, cut.Sessions())
}

func TestAKeyBelongsToOneCommand(t *testing.T) {
	for _, first := range []message.Session{begin(1), {Op: message.SessionBegin, ID: message.KeyID("k")}} {
		got := newSessionLog(t, &tape{}).apply(first, keyed("k", "a"), keyed("k", "b"))
		require.NoError(t, got[1].err)
		require.ErrorIs(t, got[2].err, raft.ErrKeyReused)
	}
}

func TestTheResultsOfKeysInMemoryAreBounded(t *testing.T) {
	no := errors.New("refused")
	l := newSessionLog(t, &tape{result: func(string) any { return no }})
	for i := range maxResultBytes/liveBytes + 1 {
		l.apply(keyed(fmt.Sprint(i), "a"))
	}
	require.Same(t, no, l.apply(keyed("1", "a"))[0].value)
	oldest := l.apply(keyed("0", "a"))[0].value
	require.NotSame(t, no, oldest)
	require.ErrorIs(t, oldest.(error), no)
}

// These formats never change.
func TestKeysGolden(t *testing.T) {
	c := keyed("k", "a")
	c.Expires = 9000
	id := hex.EncodeToString([]byte("#glTDKakoUPbVOd0"))
	require.Equal(t, "04"+id+"2823000000000000"+"0100000000000000"+"61", hex.EncodeToString(c.Append(nil)))

	l := newSessionLog(t, &tape{result: func(string) any { return true }})
	l.applyTimed(timedEntry{c, 1})
	require.Equal(t, "02"+"01"+"80dddb01"+"00"+"01"+"c03e"+"01"+id+"3043d0c1"+"01000000"+"0000000000000000"+"e803000000000000"+"04"+"00010102",
		hex.EncodeToString(l.a.sessions.encode()))
}
