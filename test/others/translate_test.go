package others

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Both libraries send the messages of the Raft paper. The differences:
//
//   - A reply of ours names the request that it answers: its term, its probe, its round. One of
//     etcd's does not. But its library answers a message before it takes the next one, so the
//     dialogue knows the request.
//   - A reply of ours names the data directory of its sender, see raft.Incarnation.
//   - The hint of a follower that rejects entries is before the one that it lacks. In etcd's
//     library it may be its own entry at that very index.
//   - A follower of ours says in its reply to a heartbeat how much of the log it has. For a
//     follower of etcd's that is what it has acknowledged to this leader.

// dialogue translates between one member that runs etcd's library and its peers that run ours.
type dialogue struct {
	request *raft.Message // what the member is answering now; nil: nothing

	// The highest index that the member has acknowledged in that term.
	term         raft.Term
	acknowledged raft.Index
}

// transferring is how etcd's library marks the requests of a candidate whom the leader has asked to
// take over.
const transferring = "CampaignTransfer"

// receive translates a message of ours; nil: etcd's library never gets such a message.
func (d *dialogue) receive(m raft.Message) *raftpb.Message {
	d.request = &m
	out := &raftpb.Message{
		From: new(number(m.From)), To: new(number(m.To)), Term: new(uint64(m.Term)),
	}
	switch b := m.Body.(type) {
	case *message.RequestVote:
		out.Type = raftpb.MsgVote.Enum()
		if b.Pre {
			out.Type = raftpb.MsgPreVote.Enum()
		}
		if b.Transfer {
			out.Context = []byte(transferring)
		}
		out.Index, out.LogTerm = new(uint64(b.Last.Index)), new(uint64(b.Last.Term))
	case *message.RequestVoteReply:
		out.Type = raftpb.MsgVoteResp.Enum()
		switch {
		case b.Pre:
			out.Type = raftpb.MsgPreVoteResp.Enum()
			if b.Granted {
				out.Term = new(uint64(b.Asked))
			}
		case b.Asked != m.Term:
			return nil // nobody answers a request of an earlier term there
		}
		out.Reject = new(!b.Granted)
	case *message.AppendEntries:
		out.Type = raftpb.MsgApp.Enum()
		out.Index, out.LogTerm = new(uint64(b.Prev.Index)), new(uint64(b.Prev.Term))
		out.Commit = new(uint64(b.Commit))
		for i := range b.Entries {
			out.Entries = append(out.Entries, entryToEtcd(&b.Entries[i]))
		}
	case *message.AppendEntriesReply:
		out.Type = raftpb.MsgAppResp.Enum()
		out.Index = new(uint64(b.Match))
		if b.Reject {
			out.Reject, out.Index = new(true), new(uint64(b.Prev))
			out.RejectHint, out.LogTerm = new(uint64(b.Hint.Index)), new(uint64(b.Hint.Term))
		}
	case *message.Propose:
		if len(b.Commands) > 0 {
			panic("these tests give commands only to a leader")
		}
		return nil // it only tests the stream
	case *message.Heartbeat:
		if b.Round == 0 {
			return nil // it announces a commit index that may overtake the entries, which etcd takes for a lost log
		}
		out.Type = raftpb.MsgHeartbeat.Enum()
		out.Commit = new(uint64(b.Commit))
		out.Context = binary.LittleEndian.AppendUint64(nil, b.Round) // comes back with the reply
	case *message.HeartbeatReply:
		out.Type = raftpb.MsgHeartbeatResp.Enum()
	case *message.TimeoutNow:
		out.Type = raftpb.MsgTimeoutNow.Enum()
	default:
		panic(fmt.Sprintf("a group with fixed members sends no %T", b))
	}
	return out
}

// send translates a message of etcd's.
func (d *dialogue) send(m *raftpb.Message) raft.Message {
	out := raft.Message{
		Group: "g", From: peerID(m.GetFrom()), To: peerID(m.GetTo()), Term: raft.Term(m.GetTerm()),
	}
	mark := incarnationOf(out.From)
	switch m.GetType() {
	case raftpb.MsgVote, raftpb.MsgPreVote:
		out.Body = &message.RequestVote{
			Pre:      m.GetType() == raftpb.MsgPreVote,
			Transfer: bytes.Equal(m.GetContext(), []byte(transferring)),
			Last:     raft.LogID{Term: raft.Term(m.GetLogTerm()), Index: raft.Index(m.GetIndex())},
		}
	case raftpb.MsgVoteResp:
		out.Body = &message.RequestVoteReply{
			Granted: !m.GetReject(), Asked: d.request.Term, Incarnation: mark,
		}
	case raftpb.MsgPreVoteResp:
		if !m.GetReject() {
			out.Term-- // it has the term that the candidate wants to begin
		}
		out.Body = &message.RequestVoteReply{
			Pre: true, Granted: !m.GetReject(), Asked: d.request.Term, Incarnation: mark,
		}
	case raftpb.MsgApp:
		body := &message.AppendEntries{
			Prev:   raft.LogID{Term: raft.Term(m.GetLogTerm()), Index: raft.Index(m.GetIndex())},
			Commit: raft.Index(m.GetCommit()),
		}
		for _, e := range m.GetEntries() {
			body.Entries = append(body.Entries, entryToOurs(e))
		}
		out.Body = body
	case raftpb.MsgAppResp:
		out.Body = d.appendReply(m, mark)
	case raftpb.MsgHeartbeat:
		out.Body = &message.Heartbeat{Round: 1, Commit: raft.Index(m.GetCommit())}
	case raftpb.MsgHeartbeatResp:
		d.enter(out.Term)
		out.Body = &message.HeartbeatReply{
			Round:    binary.LittleEndian.Uint64(m.GetContext()),
			Received: d.acknowledged, Match: d.acknowledged, Incarnation: mark,
		}
	case raftpb.MsgTimeoutNow:
		out.Body = &message.TimeoutNow{}
	default:
		panic(fmt.Sprintf("a group with fixed members and whole logs sends no %s", m.GetType()))
	}
	return out
}

// enter forgets what was acknowledged to the leader of an earlier term.
func (d *dialogue) enter(term raft.Term) {
	if d.term != term {
		d.term, d.acknowledged = term, 0
	}
}

func (d *dialogue) appendReply(m *raftpb.Message, mark uint64) raft.Body {
	request, ok := d.request.Body.(*message.AppendEntries)
	if !ok { // it tells a leader of an earlier term that there is a later one
		return &message.HeartbeatReply{Incarnation: mark}
	}
	reply := &message.AppendEntriesReply{
		Reject: m.GetReject(), Prev: request.Prev.Index, Probe: request.Probe, Incarnation: mark,
	}
	if reply.Reject {
		reply.Hint = raft.LogID{
			Term: raft.Term(m.GetLogTerm()), Index: min(raft.Index(m.GetRejectHint()), reply.Prev-1),
		}
	} else {
		reply.Match = raft.Index(m.GetIndex())
		d.enter(raft.Term(m.GetTerm()))
		d.acknowledged = max(d.acknowledged, reply.Match)
	}
	return reply
}

// entryToEtcd puts what etcd's entries have no field for, the kind and the time, before the data.
// The empty entry with which a leader of etcd's begins its term is a no-op of ours.
func entryToEtcd(e *raft.Entry) *raftpb.Entry {
	out := &raftpb.Entry{Term: new(uint64(e.Term)), Index: new(uint64(e.Index))}
	if e.Kind != raft.EntryNoop {
		out.Data = binary.LittleEndian.AppendUint64([]byte{byte(e.Kind)}, raft.EncodeTime(e.Time))
		out.Data = append(out.Data, e.Data...)
	}
	return out
}

func entryToOurs(e *raftpb.Entry) raft.Entry {
	out := raft.Entry{
		Term: raft.Term(e.GetTerm()), Index: raft.Index(e.GetIndex()), Kind: raft.EntryNoop,
	}
	if data := e.GetData(); len(data) > 0 {
		out.Kind, out.Data = raft.EntryKind(data[0]), data[9:]
		out.Time, _ = raft.DecodeTime(binary.LittleEndian.Uint64(data[1:]))
	}
	out.Encode(nil)
	return out
}
