package wire

import (
	_ "embed"
	"encoding/binary"
	"encoding/hex"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func ref[T any](v T) *T { return &v }

// probe is a request of the Java member at port 18101 to the one at 19090.
func probe(prev int64) AppendEntriesRequest {
	return AppendEntriesRequest{
		Group: "counter", Server: "127.0.0.1:18101", Peer: "127.0.0.1:19090", Term: 1, PrevLogTerm: 1,
		PrevLogIndex: prev, Committed: prev, Data: []byte{},
	}
}

func snapshotMeta() SnapshotMeta {
	return SnapshotMeta{
		LastIndex: 6001, LastTerm: 1, Peers: []string{"127.0.0.1:18131", "127.0.0.1:18132"},
	}
}

// recorded has the encoding of each golden message, as "name: hex". Those between members, their
// answers and the files were recorded between members of sofa-jraft 1.4.0. The others are made by
// hand after its .proto files.
//
//go:embed testdata/messages.txt
var recorded string

// goldenBytes returns the encoding of a golden message.
func goldenBytes(name string) []byte {
	for line := range strings.Lines(recorded) {
		if of, digits, _ := strings.Cut(strings.TrimSpace(line), ": "); of == name {
			b, err := hex.DecodeString(digits)
			if err != nil {
				panic(err)
			}
			return b
		}
	}
	panic("no golden message is called " + name)
}

func command() *AppendEntriesRequest {
	r := probe(7)
	r.Entries = []EntryMeta{{Term: 1, Type: 2, DataLen: ref(int64(24))}}
	r.Data = binary.BigEndian.AppendUint64(nil, 5)
	r.Data = binary.BigEndian.AppendUint64(r.Data, 0x12996b77109)
	r.Data = binary.BigEndian.AppendUint64(r.Data, 6)
	return &r
}

func jointConfiguration() *AppendEntriesRequest {
	r := probe(10)
	r.Entries, r.Data = []EntryMeta{{Term: 1, Type: 3, DataLen: ref(int64(0)),
		Peers:    []string{"127.0.0.1:18101", "127.0.0.1:18102", "127.0.0.1:19090"},
		OldPeers: []string{"127.0.0.1:18101", "127.0.0.1:18102"}}}, nil
	return &r
}

func heartbeat() *AppendEntriesRequest {
	r := probe(7)
	r.Data = nil
	return &r
}

var golden = map[string]Message{
	"answer to a ping":    &Error{Text: "OK"},
	"probe":               ref(probe(6)),
	"heartbeat":           heartbeat(),
	"command":             command(),
	"joint configuration": jointConfiguration(),
	"accepted":            &AppendEntriesResponse{Term: 1, Success: true},
	"accepted, with end":  &AppendEntriesResponse{Term: 1, Success: true, LastLogIndex: ref(int64(7))},
	"rejected":            &AppendEntriesResponse{Term: 1, LastLogIndex: ref(int64(21))},
	"no such member": &AppendEntriesResponse{LastLogIndex: ref(int64(0)), Error: &Error{NotFound,
		"Peer id not found: 127.0.0.1:1, group: counter"}},
	"pre-vote": &RequestVoteRequest{Group: "counter", Server: "127.0.0.1:18082",
		Peer: "127.0.0.1:18081", Term: 2, LastLogTerm: 1, LastLogIndex: 21, PreVote: true},
	"install snapshot": &InstallSnapshotRequest{Group: "counter", Server: "127.0.0.1:18132",
		Peer: "127.0.0.1:19090", Term: 1, Meta: snapshotMeta(),
		URI: "remote://127.0.0.1:18132/925244914380443493"},
	"get table": &GetFileRequest{Reader: 925244914380443493, Name: TableName, Count: 1<<31 - 1,
		ReadPartly: ref(true)},
	"table": &GetFileResponse{EOF: true, Read: ref(int64(-1)), Data: Encode(&SnapshotTable{
		Meta: ref(snapshotMeta()), Files: []File{{"counter", &FileMeta{}}}})},
	"read index": &ReadIndexRequest{Group: "counter", Server: "127.0.0.1:18081",
		Contexts: [][]byte{{1}}, Peer: "127.0.0.1:18083"},
	"read index found": &ReadIndexResponse{Index: 21, Success: true},

	"ping":            &PingRequest{SentMS: 300},
	"vote":            &RequestVoteResponse{Term: 3, Granted: true},
	"timeout now":     &TimeoutNowRequest{"g", "a:1", "b:2", 3},
	"done":            &Response{Term: 3, Success: true},
	"get leader":      &LeaderRequest{"g", "a:1"},
	"leader":          &LeaderResponse{Leader: "a:1"},
	"get peers":       &PeersRequest{"g", "a:1", ref(true)},
	"peers":           &PeersResponse{[]string{"a:1"}, []string{"b:2"}, nil},
	"add peer":        &AddPeerRequest{OnePeer{"g", "a:1", "b:2"}},
	"remove peer":     &RemovePeerRequest{OnePeer{"g", "a:1", "b:2"}},
	"transfer":        &TransferRequest{OnePeer{"g", "a:1", ""}},
	"change peers":    &ChangePeersRequest{PeerList{"g", "a:1", []string{"b:2", "c:3"}}},
	"add learners":    &AddLearnersRequest{PeerList{"g", "a:1", []string{"b:2"}}},
	"remove learners": &RemoveLearnersRequest{PeerList{"g", "a:1", []string{"b:2"}}},
	"reset learners":  &ResetLearnersRequest{PeerList{"g", "a:1", nil}},
	"changed":         &ChangeResponse{[]string{"a:1"}, []string{"b:2"}, nil},
	"snapshot":        &SnapshotRequest{"g", "a:1"},
}

func TestGolden(t *testing.T) {
	types := map[string]bool{}
	for name, m := range golden {
		b := goldenBytes(name)
		require.Equal(t, hex.EncodeToString(b), hex.EncodeToString(Encode(m)), name)
		again := newOf(m)
		require.NoError(t, Decode(b, again), name)
		require.Equal(t, m, again, name)
		types[typeName(m)] = true
	}
	for _, m := range Methods {
		require.True(t, types[typeName(m.NewRequest())], "a golden %s", m.Name())
		require.True(t, types[typeName(m.NewResponse())], "a golden answer to %s", m.Name())
	}
}

func TestRequiredFieldsAreRequired(t *testing.T) {
	require.ErrorIs(t, Decode(nil, &RequestVoteRequest{}), ErrMalformed)
	require.ErrorIs(t, Decode([]byte{8, 1}, &AppendEntriesResponse{}), ErrMalformed)
	require.ErrorIs(t, Decode([]byte{10, 0}, &AppendEntriesResponse{}), ErrMalformed, "a wrong type")
	require.NoError(t, Decode(nil, &PingRequest{}), "but sofa-jraft takes an empty ping")
	require.NoError(t, Decode([]byte{8, 1, 16, 1, 0x98, 0x3f, 7}, &Response{}),
		"unknown fields are skipped")
}

func TestPeers(t *testing.T) {
	for s, p := range map[string]raft.Peer{
		"10.0.0.1:8081":     {ID: "10.0.0.1_8081", Addr: "10.0.0.1:8081"},
		"10.0.0.1:8081:3":   {ID: "10.0.0.1_8081_3", Addr: "10.0.0.1:8081"},
		"my_host:8081::0":   {ID: "my_host_8081", Addr: "my_host:8081", Priority: raft.NeverLeader},
		"db-1.corp:1:2:100": {ID: "db-1.corp_1_2", Addr: "db-1.corp:1", Priority: 100},
	} {
		got, err := ParsePeer(s)
		require.NoError(t, err, s)
		require.Equal(t, p, got)
		text, err := FormatPeer(p)
		require.NoError(t, err, s)
		require.Equal(t, s, text)
	}
	for _, s := range []string{
		"", "a", ":1", "a:x", "[::1]:8081", "a:1:2:3:4", "a:-1", "a b:1", "a:01",
	} {
		_, err := ParsePeer(s)
		require.ErrorIs(t, err, ErrPeer, s)
	}
	for _, id := range []raft.PeerID{"a", "a_1x", "a_1_"} {
		_, err := FormatPeer(raft.Peer{ID: id, Addr: "a:1"})
		require.ErrorIs(t, err, ErrPeer, id)
	}
	_, err := FormatPeer(raft.Peer{ID: "a_1", Addr: "a:1", Priority: raft.Witness})
	require.ErrorContains(t, err, "a_1 is a witness")
}

func TestNobodyMayLeadCountsAsNoPriorities(t *testing.T) {
	c, err := ParseConfiguration([]string{"a:1::0", "b:1::0"}, nil, nil)
	require.NoError(t, err)
	require.Equal(t, []raft.Peer{{ID: "a_1", Addr: "a:1"}, {ID: "b_1", Addr: "b:1"}}, c.Voters)
	_, err = ParseConfiguration(nil, nil, []string{"b:1::0"})
	require.ErrorIs(t, err, ErrPeer, "a configuration without voters")
}

func entriesAfter(prev raft.LogID) []raft.Entry {
	conf, err := ParseConfiguration([]string{"a:1", "b:1"}, []string{"a:1"}, []string{"c:1::7"})
	if err != nil {
		panic(err)
	}
	var entries []raft.Entry
	for i, e := range []raft.Entry{
		{Kind: raft.EntryCommand, Data: []byte("one")}, {Kind: raft.EntryNoop},
		{Kind: raft.EntryConfiguration, Data: raft.EncodeConfiguration(conf)}, {Kind: raft.EntryCommand},
		{Kind: raft.EntryCommand, Data: []byte("three")},
	} {
		e.Term, e.Index = prev.Term+raft.Term(i/2), prev.Index+raft.Index(i)+1
		e.Encode(nil)
		entries = append(entries, e)
	}
	return entries
}

func TestEntriesRoundTrip(t *testing.T) {
	prev := raft.LogID{Term: 3, Index: 40}
	entries := entriesAfter(prev)
	r := AppendEntriesRequest{Term: 9, PrevLogTerm: 3, PrevLogIndex: 40}
	require.NoError(t, FormatEntries(&r, entries))
	require.Equal(t, "onethree", string(r.Data))
	again := AppendEntriesRequest{}
	require.NoError(t, Decode(Encode(&r), &again))
	got, err := ParseEntries(&again)
	require.NoError(t, err)
	require.Len(t, got, len(entries))
	for i := range got {
		require.Equal(t, entries[i].AppendFrame(nil), got[i].AppendFrame(nil), "entry %d", i)
	}
	for _, kind := range []raft.EntryKind{raft.EntryRestore, raft.EntrySession} {
		err := FormatEntries(&r, []raft.Entry{{Term: 1, Index: 1, Kind: kind}})
		require.ErrorIs(t, err, ErrUntranslatable)
	}
}

func TestInvalidEntriesAreRefused(t *testing.T) {
	for name, change := range map[string]func(r *AppendEntriesRequest){
		"a later term than the leader's": func(r *AppendEntriesRequest) { r.Term = 3 },
		"a falling term":                 func(r *AppendEntriesRequest) { r.Entries[4].Term = 2 },
		"too little data":                func(r *AppendEntriesRequest) { r.Data = r.Data[:4] },
		"a negative size":                func(r *AppendEntriesRequest) { *r.Entries[0].DataLen = -1 },
		"an unknown type":                func(r *AppendEntriesRequest) { r.Entries[1].Type = 9 },
		"a configuration without voters": func(r *AppendEntriesRequest) { r.Entries[2].Peers = nil },
		"a negative index":               func(r *AppendEntriesRequest) { r.PrevLogIndex = -1 },
	} {
		r := AppendEntriesRequest{Term: 9, PrevLogTerm: 3, PrevLogIndex: 40}
		require.NoError(t, FormatEntries(&r, entriesAfter(raft.LogID{Term: 3, Index: 40})))
		change(&r)
		_, err := ParseEntries(&r)
		require.ErrorIs(t, err, ErrMalformed, name)
	}
}
