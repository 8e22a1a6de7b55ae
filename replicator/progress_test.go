package replicator_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

const patience = 20 * time.Millisecond

func limits() replicator.Limits {
	return replicator.Limits{WindowMessages: 3, WindowBytes: 100, BatchBytes: 60}
}

// replicating returns the progress of a follower that agrees up to match, the leader's last entry.
func replicating(t *testing.T, match raft.Index) *replicator.Progress {
	p := replicator.New("f", match, limits(), patience, 0)
	sendEmpty(p, 0)
	p.Accepted(0, match)
	require.Equal(t, replicator.Replicate, p.State)
	require.Equal(t, match+1, p.Next)
	return p
}

// sendEmpty sends a message without entries.
func sendEmpty(p *replicator.Progress, now time.Duration) { p.Sent(now, 0, 0, 0) }

// send sends the next n entries, and no commit index.
func send(p *replicator.Progress, now time.Duration, n, bytes int) { p.Sent(now, n, bytes, 0) }

func TestLimitsDefaults(t *testing.T) {
	require.Equal(t, replicator.Limits{
		WindowMessages: 64, WindowBytes: 4 << 20, BatchBytes: 512 << 10,
	}, replicator.Limits{}.WithDefaults())
	require.Equal(t, limits(), limits().WithDefaults())
}

func TestString(t *testing.T) {
	p := replicator.New("b", 10, limits(), patience, 0)
	require.Equal(t, "b: probe match=0 next=11, never answered", p.String())
	sendEmpty(p, 0)
	p.MarkActive(0)
	require.Equal(t, "b: probe match=0 next=11 awaits the answer to probe 1", p.String())
	p.Accepted(0, 10)
	send(p, 0, 3, 30)
	p.OnHeartbeatReply(0, 12)
	require.Equal(t, "b: replicate match=10 next=14 received=12 inflight=1 (30 of 100 bytes)",
		p.String())
	p.DiskFull, p.Fetching = true, true
	p.Install(0, raft.SnapshotMeta{Last: raft.LogID{Term: 2, Index: 20}, Bytes: 500})
	p.InstallProgress(0, raft.LogID{Term: 2, Index: 20}, 100)
	require.Equal(t, "b: snapshot match=10 next=14 installs snapshot 2/20: 100 of 500 bytes, "+
		"waits for a read of the log, disk full", p.String())
}

func TestNewProbes(t *testing.T) {
	p := replicator.New("f", 10, limits(), patience, 7*time.Second)
	require.Equal(t, raft.PeerID("f"), p.ID)
	require.Equal(t, replicator.Probe, p.State)
	require.Equal(t, raft.Index(11), p.Next)
	require.Zero(t, p.Match)
	require.Equal(t, 7*time.Second, p.LastReply)
	require.Equal(t, 60, p.BatchBytes())

	require.True(t, p.MaySend())
	sendEmpty(p, 0)
	require.False(t, p.MaySend(), "one probe at a time")
	require.Equal(t, raft.Index(11), p.Next, "a probe moves nothing")
}

func TestNothingIsSentWhileFetching(t *testing.T) {
	for _, p := range []*replicator.Progress{
		replicator.New("f", 10, limits(), patience, 0), replicating(t, 10),
	} {
		require.True(t, p.MaySend())
		p.Fetching = true
		require.False(t, p.MaySend())
		p.Fetching = false
		require.True(t, p.MaySend())
	}
}

func TestProbeAnswers(t *testing.T) {
	p := replicator.New("f", 10, limits(), patience, 0)
	sendEmpty(p, 0)
	require.True(t, p.Rejected(10, 0))
	p.Retreat(5)
	require.Equal(t, raft.Index(5), p.Next)
	require.True(t, p.MaySend())
	send(p, 0, 2, 40)
	require.False(t, p.Rejected(10, 0), "an answer to the probe before")
	require.False(t, p.MaySend())

	require.True(t, p.Accepted(0, 6))
	require.Equal(t, replicator.Replicate, p.State)
	require.Equal(t, raft.Index(6), p.Match)
	require.Equal(t, raft.Index(7), p.Next)
	require.False(t, p.Accepted(0, 6), "no news")
	require.False(t, p.Accepted(0, 3), "old news")
	require.Equal(t, raft.Index(6), p.Match)
	require.False(t, p.Rejected(6, 0), "what is known to match can't be rejected: it is an old answer")
}

func TestOldAcceptanceDoesNotEndProbing(t *testing.T) {
	p := replicating(t, 5)
	send(p, 0, 1, 10)
	send(p, 0, 1, 10) // entries 6 and 7, of which 6 gets lost
	require.True(t, p.Rejected(6, 0))
	p.Retreat(7) // the hint is too high
	send(p, 0, 1, 10)
	require.False(t, p.Accepted(0, 5))
	require.Equal(t, replicator.Probe, p.State, "5 matches, but 6 was asked for")
	require.Equal(t, raft.Index(7), p.Next)
	require.False(t, p.MaySend(), "the probe is still in flight")
}

func TestRetreatStaysAboveMatch(t *testing.T) {
	p := replicating(t, 10)
	send(p, 0, 3, 30)
	require.True(t, p.Rejected(13, 0))
	p.Retreat(2)
	require.Equal(t, replicator.Probe, p.State)
	require.Equal(t, raft.Index(11), p.Next)
	messages, bytes := p.Inflight()
	require.Zero(t, messages)
	require.Zero(t, bytes)
}

func TestWindow(t *testing.T) {
	p := replicating(t, 10)
	require.Equal(t, 60, p.BatchBytes())
	send(p, 0, 1, 60)
	require.Equal(t, 40, p.BatchBytes(), "what is left of the window")
	require.True(t, p.MaySend())
	send(p, 0, 1, 70) // a larger entry is sent alone
	require.False(t, p.MaySend(), "full by bytes")
	p.Accepted(0, 11)
	require.True(t, p.MaySend())
	require.Equal(t, 30, p.BatchBytes())
	send(p, 0, 1, 1)
	send(p, 0, 1, 1)
	messages, bytes := p.Inflight()
	require.Equal(t, 3, messages)
	require.Equal(t, 72, bytes)
	require.False(t, p.MaySend(), "full by messages")
	p.Accepted(0, 13) // one answer for two messages
	messages, bytes = p.Inflight()
	require.Equal(t, 1, messages)
	require.Equal(t, 1, bytes)
	require.Equal(t, raft.Index(15), p.Next)
}

func TestPartialAcknowledgementKeepsMessageInFlight(t *testing.T) {
	p := replicating(t, 10)
	send(p, 0, 5, 50)
	require.True(t, p.Accepted(0, 12), "the disk has the first two")
	messages, bytes := p.Inflight()
	require.Equal(t, 1, messages)
	require.Equal(t, 50, bytes)
	require.Equal(t, raft.Index(16), p.Next)
}

func TestLostMessage(t *testing.T) {
	p := replicating(t, 10)
	for range 3 {
		send(p, 0, 1, 10)
	}
	p.OnHeartbeatReply(patience-1, 10)
	require.False(t, p.MaySend(), "the window is full, and the message may be in flight")
	p.OnHeartbeatReply(patience, 10)
	require.True(t, p.MaySend(), "beyond the window")
	require.True(t, p.ProbeEmpty(), "a question")
	sendEmpty(p, patience)
	require.Equal(t, raft.Index(14), p.Next, "nothing is repeated yet")
	require.False(t, p.MaySend())
	p.OnHeartbeatReply(2*patience-1, 10)
	require.False(t, p.MaySend(), "the question may be in flight")
	p.OnHeartbeatReply(2*patience, 10)
	require.True(t, p.ProbeEmpty(), "again")
	sendEmpty(p, 2*patience)
	require.True(t, p.Rejected(13, 0))
	p.Retreat(11)
	require.Equal(t, replicator.Probe, p.State, "lost")
	require.Equal(t, raft.Index(11), p.Next)
	require.True(t, p.MaySend())
	require.False(t, p.ProbeEmpty())
	send(p, 2*patience, 3, 30)
	require.False(t, p.Rejected(13, 0), "the answer to the other question")
}

func TestShrinkingGapIsNotALoss(t *testing.T) {
	p := replicating(t, 10)
	send(p, 0, 3, 30)
	p.OnHeartbeatReply(patience-1, 11)
	p.OnHeartbeatReply(2*patience-2, 12)
	require.False(t, p.ProbeEmpty(), "it is behind, and catching up")
	p.OnHeartbeatReply(3*patience-3, 12)
	require.False(t, p.ProbeEmpty())
	p.OnHeartbeatReply(3*patience-2, 12)
	require.True(t, p.ProbeEmpty())
	sendEmpty(p, 3*patience-2)
	require.True(t, p.Accepted(3*patience, 13), "it was late")
	require.Equal(t, replicator.Replicate, p.State)
	messages, _ := p.Inflight()
	require.Zero(t, messages)
}

// One answer is late because of a partition, a pause or a slow disk. The next loss is noticed as
// soon as any other.
func TestLateAnswerDoesNotDelayTheNextProbe(t *testing.T) {
	p := replicating(t, 10)
	send(p, 0, 1, 10)
	send(p, 0, 1, 10)
	const late = 100 * patience
	require.True(t, p.Accepted(late, 11))
	p.OnHeartbeatReply(late, 11)
	p.OnHeartbeatReply(late+patience, 11)
	require.True(t, p.ProbeEmpty(), "12 may be lost")
}

func TestLostProbe(t *testing.T) {
	p := replicator.New("f", 10, limits(), patience, 0)
	sendEmpty(p, 0)
	p.OnHeartbeatReply(patience-1, 0)
	require.False(t, p.MaySend(), "the probe may be in flight, or wait for the disk")
	p.OnHeartbeatReply(patience, 0)
	require.True(t, p.MaySend(), "again")
	require.True(t, p.ProbeEmpty(), "without entries: they may be in flight")
}

func TestLostAnswer(t *testing.T) {
	p := replicating(t, 10)
	send(p, 0, 2, 20)
	// The answer is lost. The answer to a heartbeat says how much is durable.
	require.True(t, p.Accepted(1, 12))
	p.OnHeartbeatReply(1, 12)
	p.OnHeartbeatReply(5*patience, 12)
	require.Equal(t, replicator.Replicate, p.State)
	messages, _ := p.Inflight()
	require.Zero(t, messages)
}

func TestSlowDiskIsNotALoss(t *testing.T) {
	p := replicating(t, 10)
	send(p, 0, 2, 20)
	p.OnHeartbeatReply(100*patience, 12)
	require.Equal(t, replicator.Replicate, p.State)
}

// The link needs ten times the patience for one message. Nothing is sent twice.
func TestSlowLink(t *testing.T) {
	type message struct {
		last raft.Index
		at   time.Duration // of arrival
	}
	const each = 10 * patience
	p, log := replicating(t, 10), raft.Index(1000)
	var link []message
	free, received, sent, asked := time.Duration(0), raft.Index(10), 0, 0
	for now := time.Duration(0); received < log; now += patience / 2 {
		require.Less(t, now, 1000*each, "the link is never idle")
		for len(link) > 0 && link[0].at <= now {
			received = max(received, link[0].last)
			link = link[1:]
			p.Accepted(now, received)
		}
		p.OnHeartbeatReply(now, received)
		for p.MaySend() && (p.ProbeEmpty() || p.Next <= log) {
			if p.ProbeEmpty() {
				link = append(link, message{p.Next - 1, max(free, now)})
				sendEmpty(p, now)
				asked++
				continue
			}
			free = max(free, now) + each
			link = append(link, message{p.Next, free})
			send(p, now, 1, 50)
			sent++
		}
	}
	require.Equal(t, 990, sent, "one a message")
	require.Less(t, asked, 10*990, "at most one in the time of patience")
}

// After a loss the window soon has half of its old size. Then it grows by one batch each time that
// all of it is answered.
func TestCongestionWindowAfterALoss(t *testing.T) {
	const batch = 100
	limits := replicator.Limits{WindowMessages: 64, WindowBytes: 100 * batch, BatchBytes: batch}
	p := replicator.New("a", 10, limits, patience, 0)
	p.Accepted(0, 10)
	turn := func() (bytes int) {
		for p.MaySend() {
			send(p, 0, 1, batch)
		}
		_, bytes = p.Inflight()
		p.Accepted(0, p.Next-1)
		return bytes
	}
	for range 16 {
		send(p, 0, 1, batch)
	}
	p.Retreat(11) // the first was lost
	sendEmpty(p, 0)
	p.Accepted(0, 10)
	require.Equal(t, batch, turn())
	require.Equal(t, 2*batch, turn())
	require.Equal(t, 8*batch, turn(), "half of what was in flight")
	for n := 9; n < 20; n++ {
		require.InDelta(t, n*batch, turn(), batch)
	}
}

func TestRestartedFollowerIsProbed(t *testing.T) {
	p := replicating(t, 10)
	p.OnHeartbeatReply(patience, 0) // after its restart it has verified nothing
	require.Equal(t, replicator.Probe, p.State)
	require.Equal(t, raft.Index(10), p.Match, "what was durable is durable")
	require.Equal(t, raft.Index(11), p.Next)
	require.True(t, p.MaySend())
	p.Sent(0, 0, 0, 8)
	p.Accepted(0, 10)
	commit, ok := p.AnnounceCommit(9)
	require.True(t, ok)
	require.Equal(t, raft.Index(9), commit)
}

func TestAnnounceCommit(t *testing.T) {
	announce := func(p *replicator.Progress, commit raft.Index) raft.Index {
		i, ok := p.AnnounceCommit(commit)
		require.Equal(t, ok, i > 0)
		return i
	}
	require.Zero(t, announce(replicator.New("f", 10, limits(), patience, 0), 5), "not while probing")
	p := replicating(t, 10)
	require.Equal(t, raft.Index(5), announce(p, 5))
	require.Zero(t, announce(p, 5), "once")
	require.Zero(t, announce(p, 4))
	require.Equal(t, raft.Index(10), announce(p, 20), "never above what it has")
	p.Sent(0, 2, 20, 10)
	require.Zero(t, announce(p, 12), "not while a message is in flight")
	p.Accepted(0, 12)
	require.Equal(t, raft.Index(12), announce(p, 12), "the entries were sent with commit index 10")
	p.Sent(0, 2, 20, 20)
	p.Accepted(0, 14)
	require.Zero(t, announce(p, 14), "the entries came with the commit index")
	require.Zero(t, announce(p, 13))
	p.Sent(0, 1, 20, 16)
	p.Accepted(0, 15)
	require.Zero(t, announce(p, 15))
	p.Retreat(9)
	p.Sent(0, 0, 0, 3)
	p.Accepted(0, 15)
	require.Equal(t, raft.Index(15), announce(p, 15), "announced again after probing")
}

// The answer to a message that was considered lost arrives after all. Its commit index is an old
// one.
func TestAnswersFromBeforeProbing(t *testing.T) {
	p := replicating(t, 10)
	p.Sent(0, 3, 30, 10)
	p.Retreat(0)
	p.Sent(0, 0, 0, 13)
	p.Accepted(0, 10)
	require.Equal(t, raft.Index(11), p.Next)
	require.True(t, p.Accepted(0, 13))
	require.Equal(t, raft.Index(14), p.Next, "what it has is not sent again")
	commit, ok := p.AnnounceCommit(13)
	require.True(t, ok, "the probe proved entry 10, so it announced no later commit index")
	require.Equal(t, raft.Index(13), commit)
}

func TestFollowerThatLostItsDiskStartsOver(t *testing.T) {
	p := replicator.New("f", 10, limits(), patience, 0)
	p.Incarnation = 7
	p.Sent(0, 0, 0, 10)
	require.True(t, p.Accepted(0, 10))
	require.False(t, p.Rejected(10, 0), "late: nothing is being probed")
	p.OnHeartbeatReply(2*patience, 0) // it has received nothing: at least it was restarted
	require.Equal(t, replicator.Probe, p.State)
	require.Equal(t, raft.Index(11), p.Next)
	late := p.ProbeNumber() - 1
	require.False(t, p.Rejected(10, late), "of before it had acknowledged that")
	first := p.ProbeNumber()
	sendEmpty(p, 2*patience)
	require.False(t, p.Rejected(9, first), "late")
	require.False(t, p.Rejected(10, late), "still of before")
	require.False(t, p.LostLog())
	p.OnHeartbeatReply(4*patience, 0)
	sendEmpty(p, 4*patience)
	require.True(t, p.Rejected(10, first), "it had acknowledged that; the link is slow")
	require.True(t, p.LostLog())
	p.StartOver()
	p.Retreat(1)
	require.Zero(t, p.Match)
	require.Equal(t, raft.Index(1), p.Next)
}

func TestFollowerLosesItsDiskWithEntriesInFlight(t *testing.T) {
	p := replicating(t, 10)
	p.Incarnation = 7
	send(p, 0, 1, 10)
	p.OnHeartbeatReply(patience, 0)
	require.True(t, p.ProbeEmpty())
	sendEmpty(p, patience)
	require.True(t, p.Rejected(11, 0))
	p.Retreat(1)
	require.Equal(t, raft.Index(11), p.Next, "it had acknowledged what is before")
	probe := p.ProbeNumber()
	send(p, patience, 1, 10)
	require.True(t, p.Rejected(10, probe))
	require.True(t, p.LostLog())
}
