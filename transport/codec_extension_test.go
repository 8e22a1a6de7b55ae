package transport

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

var fullEnvelope = envelope.Envelope{
	Understands: envelope.Revision1, Revision: envelope.Revision1,
	Life: math.MaxUint64, Incarnation: math.MaxUint64 - 1, Member: true, Tentative: true,
}

func bodyOf(t *testing.T, m *raft.Message) (kind byte, body, frames []byte) {
	b := Encode(nil, m)
	head := int(binary.LittleEndian.Uint32(b[headAt:]))
	_, body, err := decodeEnvelope(b[:head], nil)
	require.NoError(t, err)
	return b[kindAt], body, b[head+crcBytes:]
}

func TestEveryKindCarriesItsEnvelope(t *testing.T) {
	for name, m := range golden() {
		m.Envelope = fullEnvelope
		b := Encode(nil, &m)
		got, err := Decode(b)
		require.NoError(t, err, name)
		requireEqual(t, m, got)
		require.LessOrEqual(t, len(b), EncodedBytes(&m), name)
		if m.Body.Bulk() {
			require.Len(t, b, EncodedBytes(&m), name)
			require.LessOrEqual(t, extensionBytes(&m), envelope.MaxBytes, name)
		}
	}
}

// A reader of revision 0 is decodeBody alone.
func TestRevision0IsReadWithoutKnowingExtensions(t *testing.T) {
	for name, m := range golden() {
		if m.Envelope.Understands != envelope.Revision0 {
			continue
		}
		m.Envelope = fullEnvelope
		m.Envelope.Revision = envelope.Revision0
		kind, body, frames := bodyOf(t, &m)
		require.LessOrEqual(t, kind, byte(kindMembers), name)
		got, err := m, error(nil)
		got.Body, err = decodeBody(kind, body, frames, m.Term)
		require.NoError(t, err, name)
		requireEqual(t, m, got)
	}
}

func TestExtensionListsMayBeLongerOrShorter(t *testing.T) {
	beat := &message.Heartbeat{Round: 7}
	decode := func(lists ...byte) (m raft.Message, err error) {
		err = decodeExtended(&m, kindExtended, appendBody(append(lists, kindHeartbeat), beat), nil)
		return m, err
	}
	later := append([]byte{40, 9, 1, 5}, make([]byte, 37+1)...)
	later[40] = 99
	for _, lists := range [][]byte{later, {3, 9, 1, 5, 0}} {
		m, err := decode(lists...)
		require.NoError(t, err)
		require.Equal(t, envelope.Envelope{Understands: 9, Revision: 1, Life: 5}, m.Envelope)
		require.Equal(t, beat, m.Body)
	}
	for what, lists := range map[string][]byte{
		"a list beyond the end":      {200, 1},
		"a number that is cut off":   {3, 1, 1, 0x80, 0},
		"a number that does not fit": {3, 0x81, 2, 1, 0},
		"more than is understood":    {2, 1, 2, 0},
	} {
		_, err := decode(lists...)
		require.ErrorIs(t, err, raft.ErrCorrupt, what)
	}
}

// goldenOfRevision1 returns a message of each form that revision 1 has added.
func goldenOfRevision1() map[string]raft.Message {
	all := map[string]raft.Message{}
	for name, body := range map[string]raft.Body{
		"hello":                   &message.Hello{Mismatched: true},
		"locate":                  &message.Locate{ID: 7, Addr: "a:1"},
		"located":                 &message.Located{ID: 7},
		"request_vote_envelope":   &message.RequestVote{Pre: true, Origin: 9},
		"append_entries_envelope": &message.AppendEntries{Commit: 4, Origin: 9},
		"vote_reply_blank":        &message.RequestVoteReply{Granted: true, Blank: true, Asked: 3},
		"members_notes": &message.Members{Configuration: raft.Configuration{
			Index: 9, Voters: []raft.Peer{{ID: "a", Addr: "a:1"}}, Version: 1,
			Descriptions: []raft.Description{
				{ID: "a", Version: 2, Labels: map[string]string{"zone": "a", "http": "a:80"}},
			},
			Verification: raft.Verification{
				Index: 5, Pending: 9,
				Agreed: []raft.PeerID{"a"}, Diverged: []raft.PeerID{"b"}, Disputed: []raft.PeerID{"c"},
			},
		}},
		"heartbeat_bond": &message.Heartbeat{Round: 5, Support: message.Support{Run: 7, Sleep: true}},
		"heartbeat_reply_bond": &message.HeartbeatReply{
			Round: 5, Support: message.Support{Run: math.MaxUint32, Sleep: true, LeaderLive: true},
		},
		"beat":       &message.HostHeartbeat{Run: 7, Seq: 1, Addr: "a:1", Interval: 1e8},
		"beat_joins": &message.HostHeartbeat{Run: 7, Seq: 2, Joins: 3},
		"beat_buckets": &message.HostHeartbeat{
			Run: 7, Seq: 9, Hears: 8, Interval: 1e8, Lag: 5e9, Stalled: true, DiskFull: true, Wall: 1 << 50,
			Pings: 2, Digest: 1<<31 | 3, Buckets: &[message.DigestBuckets]uint32{0: 3, 255: 1 << 31},
		},
		"report": &message.Report{
			Round: 5, Version: 2, Labels: map[string]string{"zone": "a", "http": "a:80"},
			Digest: message.Digest{Index: 8, Sum: message.Sum{1, 2}}, VerifyAfter: 6,
		},
	} {
		all[name] = raft.Message{Group: "g", From: "a", To: "b", Term: 3, Body: body,
			Envelope: fullEnvelope}
	}
	return all
}

// goldenOfRevision2 returns a message of each form that revision 2 has added.
func goldenOfRevision2() map[string]raft.Message {
	all, recovery := map[string]raft.Message{}, raft.LogID{Term: 1 << 20, Index: 8}
	for name, body := range map[string]raft.Body{
		"hello_recovery":           &message.Hello{Recovery: recovery},
		"append_entries_recovered": &message.AppendEntries{Commit: 4, Origin: 9},
		"members_moved_recovery": &message.Members{Configuration: raft.Configuration{
			Index: 9, Voters: []raft.Peer{{ID: "a", Addr: "a:1"}},
			Moved: []raft.PeerID{"a"}, Recovery: recovery,
		}},
	} {
		e := fullEnvelope
		e.Understands, e.Revision, e.Recovered = 2, 2, 1<<20
		all[name] = raft.Message{Group: "g", From: "a", To: "b", Term: 3, Body: body, Envelope: e}
	}
	return all
}

// goldenOfRevision3 returns a message of each form that revision 3 has added.
func goldenOfRevision3() map[string]raft.Message {
	all := map[string]raft.Message{}
	for name, body := range map[string]raft.Body{
		"read_index_received": &message.ReadIndex{ID: 7, Incarnation: 1 << 63, Received: 8},
		"heartbeat_witness":   &message.Heartbeat{Round: 5, Commit: 9, KeepFrom: 7},
		"heartbeat_reply_witness": &message.HeartbeatReply{
			Round: 5, Match: 9, Witness: message.WitnessLog{Bytes: 300, Limit: 4 << 30},
		},
	} {
		e := fullEnvelope
		e.Understands, e.Revision = 3, 3
		all[name] = raft.Message{Group: "g", From: "a", To: "b", Term: 3, Body: body, Envelope: e}
	}
	return all
}

// goldenOfRevision4 returns a message of each form that revision 4 has added.
func goldenOfRevision4() map[string]raft.Message {
	all := map[string]raft.Message{}
	entry, _ := raft.MakeEntry(nil, 3, 8, raft.EntryCommand, []byte("relayed"))
	for name, body := range map[string]raft.Body{
		"relay":       &message.Relay{Prev: raft.LogID{Term: 2, Index: 7}, Entries: []raft.Entry{entry}},
		"relay_reply": &message.RelayReply{Stored: 9, Lacked: 8, Incarnation: 1 << 63},
		"heartbeat_witness_room": &message.Heartbeat{Round: 5, Commit: 9, WitnessRoom: message.WitnessRoom{
			WitnessLog: message.WitnessLog{Bytes: 300, Limit: 4 << 30}, Filling: true,
		}},
	} {
		e := fullEnvelope
		e.Understands, e.Revision = 4, 4
		all[name] = raft.Message{Group: "g", From: "a", To: "b", Term: 3, Body: body, Envelope: e}
	}
	return all
}

// goldenOfRevision5 returns a message of each form that revision 5 has added.
func goldenOfRevision5() map[string]raft.Message {
	e := fullEnvelope
	e.Understands, e.Revision = 5, 5
	body := &message.Propose{Sender: 11, Seq: 12, Retrying: 1, Commands: []message.Command{{Data: []byte("x")}, {Data: []byte("y")}}}
	return map[string]raft.Message{"propose_retrying": {Group: "g", From: "a", To: "b", Term: 3, Body: body, Envelope: e}}
}

// goldenOfRevision7 returns a message of each form that revision 7 has added.
func goldenOfRevision7() map[string]raft.Message {
	e := fullEnvelope
	e.Understands, e.Revision = 7, 7
	leaving := &message.Heartbeat{Commit: 41, Leaving: true}
	batch := &message.Propose{Sender: 11, Seq: 12, Ordered: true, Commands: []message.Command{{Data: []byte("x")}}}
	survey := &message.Survey{Reply: true, Stamp: 5e9, Calls: 600, Speed: message.Speed{1: {Delay: 4e6, Cost: 1e6, Fixed: 2e6}}}
	offer := &message.Heartbeat{Offer: message.CommitOffer{Index: 42, Incarnation: 1 << 60}}
	uncommitted := &message.ReadIndexReply{ID: 7, Index: 42, Uncommitted: true}
	return map[string]raft.Message{
		"heartbeat_asks_durable":  {Group: "g", From: "a", To: "b", Term: 3, Body: &message.Heartbeat{Round: 5, AsksDurable: true}, Envelope: e},
		"heartbeat_reply_durable": {Group: "g", From: "b", To: "a", Term: 3, Body: &message.HeartbeatReply{Round: 5, Durable: 41}, Envelope: e},
		"heartbeat_offer":         {Group: "g", From: "a", To: "b", Term: 3, Body: offer, Envelope: e},
		"read_uncommitted":        {Group: "g", From: "a", To: "b", Term: 3, Body: uncommitted, Envelope: e},
		"heartbeat_lagging":       {Group: "g", From: "a", To: "b", Term: 3, Body: &message.Heartbeat{Round: 5, LaggingFrom: 7}, Envelope: e},
		"heartbeat_leaving":       {Group: "g", From: "a", To: "b", Term: 3, Body: leaving, Envelope: e},
		"survey_calls":            {Group: "g", From: "a", To: "b", Term: 3, Body: survey, Envelope: e},
		"propose_ordered":         {Group: "g", From: "a", To: "b", Term: 3, Body: batch, Envelope: e},
	}
}

// goldenOfRevision6 returns a message of each form that revision 6 has added.
func goldenOfRevision6() map[string]raft.Message {
	e := fullEnvelope
	e.Understands, e.Revision = 6, 6
	speed := message.Speed{
		{Delay: 200e6, Cost: 200e6, Usual: 1e6, Slow: true, Was: 190e6, Beside: 2e6},
		{Delay: 7000, Cost: 7000, Busy: 3e8, Index: 41, Doubted: true},
		{Delay: 4e6, Cost: 1e6, Busy: 9e8, Index: 42},
	}
	all := map[string]raft.Message{}
	for name, body := range map[string]raft.Body{
		"survey":            &message.Survey{Stamp: 5e9, Speed: speed, Yours: message.Speed{2: {Slow: true}}, Voters: 5, Configuration: 9, Leaving: true},
		"survey_reply":      &message.Survey{Reply: true, Stamp: 5e9, Speed: speed},
		"timeout_now_named": &message.TimeoutNow{Round: 6, Named: true},
	} {
		all[name] = raft.Message{Group: "g", From: "a", To: "b", Term: 3, Body: body, Envelope: e}
	}
	return all
}
