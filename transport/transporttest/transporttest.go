// Package transporttest checks that a [transport.Transport] does what members rely on. Call [Run]
// from the tests of a transport of your own.
package transporttest

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// patience is how long a check waits for an expected event before it fails.
const patience = 10 * time.Second

// Run runs all checks, each as a subtest. Its argument open returns a new transport; all transports
// that it returns for the same t must reach each other.
func Run(t *testing.T, open func(t *testing.T) transport.Transport) {
	for name, check := range map[string]func(*testing.T, func(*testing.T) transport.Transport){
		"messages of every kind arrive":            everyKindArrives,
		"groups share a transport":                 groupsShare,
		"misaddressed messages are refused":        misaddressed,
		"groups are registered once":               registering,
		"handlers are not called after Unregister": unregistered,
		"handlers are not called after Close":      closing,
		"calls return the reply":                   replies,
		"replies may be empty":                     emptyReply,
		"calls return the right error":             refusedCalls,
		"concurrent calls are bounded":             concurrentCalls,
		"calls end when either side does":          endedCalls,
		"replies are released":                     releasedReplies,
	} {
		t.Run(name, func(t *testing.T) { check(t, open) })
	}
}

// inbox is a handler that keeps what it receives.
type inbox struct {
	mu   sync.Mutex
	msgs []raft.Message
}

func (in *inbox) Receive(msgs []raft.Message) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.msgs = append(in.msgs, msgs...)
}

func (in *inbox) messages() []raft.Message {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clone(in.msgs)
}

// distinct returns the messages without duplicates, which a transport may deliver.
func (in *inbox) distinct() []raft.Message {
	seen := map[string]bool{}
	return slices.DeleteFunc(in.messages(), func(m raft.Message) bool {
		duplicate := seen[text(m)]
		seen[text(m)] = true
		return duplicate
	})
}

// bodies returns one body of each kind, for messages in term 7.
func bodies() []raft.Body {
	first, _ := raft.MakeEntry(nil, 6, 42, raft.EntryCommand, []byte("set x 1"))
	second, _ := raft.MakeEntry(nil, 7, 43, raft.EntryNoop, nil)
	prev := raft.LogID{Term: 6, Index: 41}
	return []raft.Body{
		&message.RequestVote{Pre: true, Last: prev},
		&message.RequestVoteReply{Granted: true, Asked: 7},
		&message.AppendEntries{Prev: prev, Commit: 40},
		&message.AppendEntries{Prev: prev, Commit: 40, Entries: []raft.Entry{first, second}},
		&message.AppendEntriesReply{Reject: true, Match: 3, Prev: 41, Hint: prev},
		&message.Heartbeat{Round: 5, Commit: 40},
		&message.HeartbeatReply{Round: 5, Received: 41, Match: 40, DiskFull: true, NoRoom: true},
		&message.ReadIndex{ID: 9},
		&message.ReadIndexReply{ID: 9, Index: 40},
		&message.Propose{Sender: 11, Seq: 12, Commands: []message.Command{{Data: []byte("set y 2"),
			ExpectTerm: 7}}},
		&message.ProposeReply{Sender: 11, Seq: 12, At: []raft.LogID{{Term: 7, Index: 44}},
			Refused: []message.Refusal{message.RefusedNot}},
		&message.InstallSnapshot{Meta: raft.SnapshotMeta{Last: prev, Bytes: 1 << 30, Files: 2,
			Configuration: raft.Configuration{Index: 9, Voters: []raft.Peer{{ID: "A", Addr: "a:1"}}}}},
		&message.InstallSnapshotReply{Last: prev, Bytes: 1 << 20, Done: true, Match: 41},
	}
}

// messageTo returns a message from member A to member B of a group.
func messageTo(g raft.GroupID, body raft.Body) raft.Message {
	return raft.Message{Cluster: "c", Group: g, From: "A", To: "B", Term: 7, Body: body}
}

// readIndex returns a small message from member A to member B of a group.
func readIndex(g raft.GroupID, id uint64) raft.Message {
	return messageTo(g, &message.ReadIndex{ID: id})
}

func member(g raft.GroupID, id raft.PeerID) transport.Member {
	return transport.Member{Cluster: "c", Group: g, ID: id}
}

// pair opens two transports, and registers members "A" and "B" of group "g" on them. It also returns the handler that
// collects B's messages.
func pair(t *testing.T, open func(*testing.T) transport.Transport) (a, b transport.Transport,
	in *inbox) {
	a, b, in = open(t), open(t), &inbox{}
	must(t, a.Register(member("g", "A"), &inbox{}))
	must(t, b.Register(member("g", "B"), in))
	t.Cleanup(func() { must(t, a.Close()); must(t, b.Close()) })
	return a, b, in
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// until polls f until it returns true, and fails the test if that takes too long.
func until(t *testing.T, what string, f func() bool) {
	t.Helper()
	end := time.After(patience)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !f() {
		select {
		case <-tick.C:
		case <-end:
			t.Fatalf("waited %v until %s", patience, what)
		}
	}
}

// text formats a message for comparison. Messages with equal content have the same text.
func text(m raft.Message) string {
	s := fmt.Sprintf("%s %s %s %s %d %T ", m.Cluster, m.Group, m.From, m.To, m.Term, m.Body)
	if a, ok := m.Body.(*message.AppendEntries); ok {
		s += fmt.Sprint(a.Prev, a.Commit)
		for _, e := range a.Entries {
			s += fmt.Sprintf(" %v %d %q", e.ID(), e.Kind, e.Data)
		}
		return s
	}
	return s + fmt.Sprintf("%+v", m.Body)
}

func everyKindArrives(t *testing.T, open func(*testing.T) transport.Transport) {
	a, b, in := pair(t, open)
	var sent []string
	var msgs []raft.Message
	for _, body := range bodies() {
		m := messageTo("g", body)
		msgs, sent = append(msgs, m), append(sent, text(m))
	}
	a.Send(b.Addr(), msgs)
	// Overwrite the slice, to check that Send has not retained it.
	clear(msgs)
	until(t, "all messages arrive", func() bool { return len(in.distinct()) >= len(sent) })
	var got []string
	for _, m := range in.distinct() {
		got = append(got, text(m))
	}
	slices.Sort(sent)
	slices.Sort(got)
	if !slices.Equal(sent, got) {
		t.Fatalf("sent\n%q\nreceived\n%q", sent, got)
	}
}

func groupsShare(t *testing.T, open func(*testing.T) transport.Transport) {
	a, b, in := pair(t, open)
	other := &inbox{}
	must(t, b.Register(member("h", "B"), other))
	a.Send(b.Addr(), []raft.Message{readIndex("g", 1), readIndex("h", 2), readIndex("g", 3)})
	until(t, "the messages of both groups arrive", func() bool {
		return len(in.distinct()) == 2 && len(other.distinct()) == 1
	})
	if got := other.distinct()[0]; got.Group != "h" {
		t.Fatalf("group h received %s", text(got))
	}
}

func misaddressed(t *testing.T, open func(*testing.T) transport.Transport) {
	a, b, in := pair(t, open)
	var msgs []raft.Message
	for _, change := range []func(m *raft.Message){
		func(m *raft.Message) { m.Cluster = "another" },
		func(m *raft.Message) { m.Group = "another" },
		func(m *raft.Message) { m.To = "another" },
		func(m *raft.Message) { m.Term = 1 << 63 },
		func(m *raft.Message) { m.Body = nil },
	} {
		m := readIndex("g", 1)
		change(&m)
		msgs = append(msgs, m)
	}
	valid := readIndex("g", 2)
	a.Send(b.Addr(), append(msgs, valid))
	until(t, "the valid message arrives", func() bool { return len(in.distinct()) > 0 })
	if got := in.distinct(); len(got) != 1 || text(got[0]) != text(valid) {
		t.Fatalf("received %d messages, the first is %s", len(got), text(got[0]))
	}
}

func registering(t *testing.T, open func(*testing.T) transport.Transport) {
	a, _, _ := pair(t, open)
	if err := a.Register(member("g", "C"), &inbox{}); err == nil {
		t.Fatal("a group was registered twice")
	}
	other := transport.Member{Cluster: "another", Group: "h", ID: "A"}
	if err := a.Register(other, &inbox{}); !errors.Is(err, raft.ErrWrongCluster) {
		t.Fatalf("register a member of another cluster: want ErrWrongCluster, got %v", err)
	}
	a.Unregister("unknown")
	a.Unregister("g")
	must(t, a.Register(member("g", "C"), &inbox{}))
	must(t, a.Close())
	if err := a.Register(member("h", "A"), &inbox{}); !errors.Is(err, raft.ErrStopped) {
		t.Fatalf("register on a closed transport: want ErrStopped, got %v", err)
	}
}

func unregistered(t *testing.T, open func(*testing.T) transport.Transport) {
	a, b, in := pair(t, open)
	other := &inbox{}
	must(t, b.Register(member("h", "B"), other))
	a.Send(b.Addr(), []raft.Message{readIndex("g", 1)})
	until(t, "a message arrives", func() bool { return len(in.distinct()) == 1 })
	b.Unregister("g")
	a.Send(b.Addr(), []raft.Message{readIndex("g", 2), readIndex("h", 3)})
	until(t, "the other group's message arrives", func() bool { return len(other.distinct()) == 1 })
	if got := in.distinct(); len(got) != 1 {
		t.Fatalf("a handler was called after Unregister, with %s", text(got[1]))
	}
}

func closing(t *testing.T, open func(*testing.T) transport.Transport) {
	a, b, in := pair(t, open)
	a.Send("nobody.invalid:1", []raft.Message{readIndex("g", 1)})
	a.Send(b.Addr(), []raft.Message{readIndex("g", 1)})
	until(t, "a message arrives", func() bool { return len(in.distinct()) == 1 })
	start := time.Now()
	must(t, a.Close())
	must(t, a.Close())
	a.Send(b.Addr(), []raft.Message{readIndex("g", 2)})
	must(t, b.Close())
	if took := time.Since(start); took > patience/2 {
		t.Fatalf("Close took %v", took)
	}
	if got := in.distinct(); len(got) != 1 {
		t.Fatalf("a handler was called after Close, with %s", text(got[1]))
	}
}
