package witness

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// These are the IDs of the data directories of the full voters a and b, and of the witness w.
const (
	diskA = 11
	diskB = 12
	diskW = 13
)

// member is the witness w. Its log has 20 durable entries, of which 10 are committed.
type member struct {
	Keeper
	log        raftlog.Log
	leaderless bool
	sent       []raft.Message
	fetched    []raft.Index
}

func (m *member) Log() *raftlog.Log                            { return &m.log }
func (m *member) Follows() bool                                { return !m.leaderless }
func (m *member) Address(id raft.PeerID) (string, bool)        { return string(id), true }
func (m *member) Fetch(_ raft.PeerID, lo, _ raft.Index, _ int) { m.fetched = append(m.fetched, lo) }
func (m *member) Compact()                                     {}

func (m *member) Send(to raft.PeerID, body raft.Body) {
	m.sent = append(m.sent, raft.Message{To: to, Body: body})
}

func newMember(t *testing.T, saved Checkpoint) *member {
	stored := logmanager.Stored{HardState: raft.HardState{Term: 1, Incarnation: diskW}}
	log, err := raftlog.New(raftlog.Options{CacheBytes: 1 << 20}, stored, raft.SnapshotMeta{})
	require.NoError(t, err)
	kind, data := raft.EntryConfiguration, raft.EncodeConfiguration(raft.Configuration{
		Voters:       []raft.Peer{{ID: "a", Addr: "a:1"}, {ID: "b", Addr: "b:1"}, {ID: "w", Addr: "w:1", Priority: raft.Witness}},
		Incarnations: []raft.Incarnation{{ID: "a", Number: diskA}, {ID: "b", Number: diskB}, {ID: "w", Number: diskW}},
	})
	for i := range raft.Index(20) {
		e, _ := raft.MakeEntry(nil, 1, i+1, kind, data)
		require.NoError(t, log.Append(e))
		kind, data = raft.EntryNoop, nil
	}
	var w logmanager.Write
	log.TakeWrite(&w)
	log.Written(w.Seq)
	log.Verify(10)
	log.CommitTo(10)
	keeper := New(Options{ID: "w", Relays: true, Limits: replicator.Limits{}.WithDefaults(), Saved: saved})
	return &member{Keeper: keeper, log: log}
}

// stall sends heartbeats for an election timeout, during which the witness must keep the entries from 4 on.
func (m *member) stall() {
	m.OnHeartbeat(m, 0, time.Second, 4)
	m.OnHeartbeat(m, time.Second, time.Second, 4)
}

func TestInEveryMajority(t *testing.T) {
	stored := map[raft.PeerID]raft.Index{"a": 9, "b": 7, "c": 5, "d": 3, "w": 100}
	for ids, want := range map[string]raft.Index{"abw": 7, "abc": 7, "abcw": 7, "abcdw": 5} {
		var voters []raft.Peer
		for _, id := range ids {
			p := raft.Peer{ID: raft.PeerID(id)}
			if id == 'w' {
				p.Priority = raft.Witness
			}
			voters = append(voters, p)
		}
		require.Equal(t, want, InEveryMajority(voters, func(id raft.PeerID) raft.Index { return stored[id] }), ids)
	}
}

func TestOnlyCommittedEntriesAreDroppable(t *testing.T) {
	m := newMember(t, Checkpoint{})
	m.OnHeartbeat(m, 0, time.Second, 6)
	require.EqualValues(t, 5, m.Compactable())
	m.OnHeartbeat(m, 0, time.Second, 2)
	require.EqualValues(t, 5, m.Compactable())
	m.OnHeartbeat(m, 0, time.Second, 16)
	require.EqualValues(t, 10, m.Compactable())
}

func TestAnnouncedIndexNeverFalls(t *testing.T) {
	var k Keeper
	require.EqualValues(t, 8, k.Announce(8))
	require.EqualValues(t, 8, k.Announce(3))
}

func TestRepliesProveThatEntriesAreDroppable(t *testing.T) {
	for name, c := range map[string]struct {
		a, b message.RelayReply
		want raft.Index
	}{
		"one voter has them":        {b: message.RelayReply{Stored: 9, Incarnation: diskB}},
		"both voters have them":     {message.RelayReply{Stored: 7, Incarnation: diskA}, message.RelayReply{Stored: 9, Incarnation: diskB}, 7},
		"one has another disk":      {message.RelayReply{Stored: 7, Incarnation: diskA}, message.RelayReply{Stored: 9, Incarnation: 99}, 0},
		"a voter has caught up":     {b: message.RelayReply{Stored: 9, Lacked: 8, Incarnation: diskB}, want: 8},
		"a new disk has caught up":  {b: message.RelayReply{Stored: 9, Lacked: 8, Incarnation: 99}},
		"the entry is uncommitted":  {b: message.RelayReply{Stored: 15, Lacked: 15, Incarnation: diskB}},
		"the reply is inconsistent": {b: message.RelayReply{Stored: 7, Lacked: 8, Incarnation: diskB}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMember(t, Checkpoint{})
			m.OnReply(m, "a", &c.a)
			m.OnReply(m, "b", &c.b)
			require.Equal(t, c.want, m.Compactable())
		})
	}
}

func TestCheckpointCountsOnlyForItsOwnLog(t *testing.T) {
	m := newMember(t, Checkpoint{})
	m.OnHeartbeat(m, 0, time.Second, 6)
	saved := m.Checkpoint(&m.log)
	require.Equal(t, Checkpoint{Incarnation: diskW, Committed: raft.LogID{Term: 1, Index: 10}, Droppable: 5}, saved)
	otherDisk, otherLog := saved, saved
	otherDisk.Incarnation, otherLog.Committed.Term = 99, 2

	for checkpoint, want := range map[Checkpoint]raft.Index{saved: 5, otherDisk: 0, otherLog: 0} {
		restarted := newMember(t, checkpoint)
		require.Equal(t, want, restarted.Droppable(&restarted.log), "%+v", checkpoint)
	}
}

func TestStalledWitnessRelaysCommittedEntries(t *testing.T) {
	m := newMember(t, Checkpoint{})
	m.stall()
	require.Equal(t, []raft.Message{{To: "a", Body: &message.Relay{}}, {To: "b", Body: &message.Relay{}}}, m.sent)
	m.sent = nil

	m.OnReply(m, "a", &message.RelayReply{Stored: 10, Incarnation: diskA})
	m.OnReply(m, "b", &message.RelayReply{Stored: 3, Incarnation: diskB})
	m.Relay(m)

	relay := &message.Relay{Prev: raft.LogID{Term: 1, Index: 3}, Entries: m.log.Entries(4, 10, 1<<20)}
	require.Equal(t, []raft.Message{{To: "b", Body: relay}}, m.sent)
}

func TestEvictedEntriesAreFetchedForTheRelay(t *testing.T) {
	m := newMember(t, Checkpoint{})
	m.stall()
	m.sent = nil
	entries := m.log.Entries(4, 12, 1<<20)
	m.log.Evict(20)

	m.OnReply(m, "b", &message.RelayReply{Stored: 3, Incarnation: diskB})
	m.Relay(m)
	require.Equal(t, []raft.Index{4}, m.fetched)

	m.RelayBatch(m, "b", entries)
	m.RelayBatch(m, "b", entries[1:7])
	require.Empty(t, m.sent, "the first batch has uncommitted entries, and the second leaves a hole")
	m.RelayBatch(m, "b", entries[:7])
	require.Len(t, m.sent, 1)
}

func TestWitnessPollsNobody(t *testing.T) {
	for name, play := range map[string]func(*member){
		"without a leader": func(m *member) {
			m.leaderless = true
			m.stall()
		},
		"while the leader's index moves": func(m *member) {
			m.OnHeartbeat(m, 0, time.Second, 4)
			m.OnHeartbeat(m, time.Second, time.Second, 5)
		},
	} {
		m := newMember(t, Checkpoint{})
		play(m)
		require.Empty(t, m.sent, name)
	}
}
