package raft

import (
	"bytes"
	"encoding/binary"
	"io"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// watchedStores reports each write after it is done.
type watchedStores struct {
	stores
	after func(step string)
}

func (s watchedStores) Set(key, value []byte) error {
	defer s.after(string(key))
	return s.stores.Set(key, value)
}

func (s watchedStores) SetUint64(key []byte, value uint64) error {
	defer s.after(string(key))
	return s.stores.SetUint64(key, value)
}

func (s watchedStores) StoreLogs(logs []*Log) error {
	defer s.after(logs[0].Type.String())
	return s.stores.StoreLogs(logs)
}

func (s watchedStores) DeleteRange(lo, hi uint64) error {
	s.after("snapshot") // usually, that is what has just been written
	defer s.after("DeleteRange")
	return s.stores.DeleteRange(lo, hi)
}

func TestVoteSurvivesACrashAfterEachKeyWrite(t *testing.T) {
	s := NewInmemStore()
	require.NoError(t, s.SetUint64([]byte("CurrentTerm"), 4))
	require.NoError(t, s.SetUint64([]byte("LastVoteTerm"), 4))
	require.NoError(t, s.Set([]byte("LastVoteCand"), []byte("b")))
	var states []jraft.HardState
	load := func(string) {
		h, err := loadHardState(s)
		require.NoError(t, err)
		states = append(states, h)
	}
	state := func(term jraft.Term, vote jraft.PeerID) jraft.HardState {
		return jraft.HardState{Term: term, Vote: vote, Incarnation: foreignIncarnation}
	}
	load("")
	require.NoError(t, saveHardState(watchedStores{s, load}, states[0], state(5, "c")))
	require.Equal(t,
		[]jraft.HardState{state(4, theirCandidate), state(5, ""), state(5, ""), state(5, "c")}, states)
}

func TestLoadSkipsStaleEntriesLeftByAnInstall(t *testing.T) {
	for name, c := range map[string]struct {
		terms      []uint64 // from index 1 on; 0: no entry. The snapshot ends with 3/4
		base, last jraft.Index
	}{
		"whole":                  {[]uint64{3, 3, 3, 3, 3}, 0, 5},
		"older terms":            {[]uint64{1, 2, 3, 3, 3}, 3, 5},
		"compacted":              {[]uint64{0, 3, 3, 3, 3}, 2, 5},
		"empty":                  {nil, 4, 4},
		"behind":                 {[]uint64{1, 2}, 4, 4},
		"gap":                    {[]uint64{1, 2, 0, 0, 3}, 4, 5},
		"gap of an older one":    {[]uint64{1, 0, 3, 3, 3}, 3, 5},
		"deposed leader":         {[]uint64{1, 2, 2, 2, 2}, 4, 4},
		"deposed, and continued": {[]uint64{1, 2, 2, 2, 3}, 4, 5},
	} {
		s := NewInmemStore()
		for i, term := range c.terms {
			if term > 0 {
				require.NoError(t, s.StoreLog(&Log{Index: uint64(i + 1), Term: term}))
			}
		}
		stored, err := (&logStore{logs: s}).scan(jraft.LogID{Term: 3, Index: 4})
		require.NoError(t, err, name)
		require.Equal(t, c.base, stored.Base.Index, name)
		require.Equal(t, jraft.LogID{Term: 3, Index: c.last}, stored.Last, name)
	}
}

func storeWith(t testing.TB, content []byte) *snapshotStore {
	_, trans := NewInmemTransport("")
	s := &snapshotStore{store: NewInmemSnapshotStore(), stable: NewInmemStore(), trans: trans}
	s.state, s.lastRestore = &machine{snapshots: s, applied: 1}, new(atomic.Uint64)
	s.owner.Logger = slog.New(slog.DiscardHandler)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	w, err := s.Create(jraft.SnapshotMeta{Last: jraft.LogID{Term: 1, Index: 1}})
	require.NoError(t, err)
	_, err = w.Write(content)
	require.NoError(t, err)
	_, err = w.Commit()
	require.NoError(t, err)
	return s
}

func TestTransferSurvivesLostReplies(t *testing.T) {
	for _, size := range []int{0, 1, chunkBytes, 2*chunkBytes + 1} {
		content := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(content)
		from, to := storeWith(t, content), storeWith(t, []byte("old"))
		in, _ := to.Install(from.current())
		for lost := true; !in.Done(); lost = !lost {
			request, _ := in.NextRequest()
			reply, err := from.Serve(0, request, nil)
			require.NoError(t, err)
			if lost {
				in.Retry(request)
			} else {
				require.NoError(t, in.HandleReply(request, reply))
			}
		}
		meta, err := in.Commit()
		require.NoError(t, err)
		_, r, err := to.open(meta)
		require.NoError(t, err)
		got, _ := io.ReadAll(r)
		require.True(t, bytes.Equal(content, got), size)
	}
}

// A follower with a slow link or disk repeats an earlier request, to keep the source from dropping the transfer.
func TestTransferSurvivesKeepAlives(t *testing.T) {
	content := make([]byte, 3*chunkBytes+1)
	from := storeWith(t, content)
	in, _ := storeWith(t, nil).Install(from.current())
	var earlier [][]byte
	for !in.Done() {
		request, _ := in.NextRequest()
		reply, err := from.Serve(0, request, nil)
		require.NoError(t, err)
		require.NoError(t, in.HandleReply(request, reply))
		earlier = append(earlier, request)
		for _, keepAlive := range earlier {
			_, err := from.Serve(0, keepAlive, nil)
			require.NoError(t, err)
		}
	}
	require.EqualValues(t, len(content), in.Bytes())
}

func TestTransferEndsWhenTheSourceRestarts(t *testing.T) {
	from := storeWith(t, make([]byte, chunkBytes+1))
	in, _ := storeWith(t, nil).Install(from.current())
	for _, want := range []error{nil, snapshot.ErrGone} {
		request, _ := in.NextRequest()
		reply, _ := from.Serve(0, request, nil)
		require.ErrorIs(t, in.HandleReply(request, reply), want)
		require.NoError(t, from.Close())
	}
}

func FuzzTransfer(f *testing.F) {
	s := storeWith(f, []byte("state"))
	request, _ := binary.Append(nil, binary.LittleEndian, chunkRequest{Last: s.current().Last})
	f.Add(request)
	f.Add([]byte(`{"Version":1,"Index":2}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _, _ = decodeChunk(b)
		_ = (&installation{store: s}).switchToLaterState(b)
		if reply, _ := s.Serve(0, b, nil); len(reply) > 0 {
			_, data, err := decodeChunk(reply)
			require.NoError(t, err)
			require.Equal(t, "state", string(data))
		}
	})
}

func FuzzEntry(f *testing.F) {
	f.Add(uint8(LogCommand), []byte(commandMark+"\x00\x00\x00\x00\x00"), []byte(configurationMark))
	f.Add(uint8(LogConfiguration),
		EncodeConfiguration(Configuration{Servers: []Server{{ID: "a", Address: "b"}}}), []byte{})
	f.Fuzz(func(t *testing.T, kind uint8, data, extensions []byte) {
		require.EqualValues(t, string(data), serverAddress(peerAddr(ServerAddress(data))))
		require.Contains(t, []LogType{LogCommand, LogBarrier},
			unpackCommand(&jraft.Entry{Data: data}).Type)
		e, err := ourEntry(&Log{Index: 1, Type: LogType(kind), Data: data, Extensions: extensions})
		if err == nil && e.Kind == jraft.EntryCommand {
			l := unpackCommand(&e)
			require.EqualValues(t, kind, l.Type)
			require.Equal(t, string(data), string(l.Data))
			require.Equal(t, string(extensions), string(l.Extensions))
		}
	})
}

// hashicorp/raft writes the term of a vote before its candidate, and may crash in between.
func TestPartialHashicorpVoteDoesNotReviveOldVote(t *testing.T) {
	s := NewInmemStore()
	require.NoError(t, saveHardState(s, jraft.HardState{}, jraft.HardState{Term: 5, Vote: "c"}))
	require.NoError(t, s.SetUint64([]byte("CurrentTerm"), 6))
	require.NoError(t, s.SetUint64([]byte("LastVoteTerm"), 6))
	h, err := loadHardState(s)
	require.NoError(t, err)
	require.EqualValues(t, theirCandidate, h.Vote, "c would get the vote with any log")
}
