package member

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// chunks is an installation of n chunks. A request is the number of a chunk, as one byte.
type chunks struct {
	snapshot.Installation
	missing []byte
	left    int
	fatal   error
	closed  bool
}

func newChunks(n int) *chunks {
	p := &chunks{left: n}
	for i := range n {
		p.missing = append(p.missing, byte(i))
	}
	return p
}

func (p *chunks) NextRequest() ([]byte, bool) {
	if len(p.missing) == 0 {
		return nil, false
	}
	request := p.missing[:1:1]
	p.missing = p.missing[1:]
	return request, true
}

func (p *chunks) HandleReply(_, reply []byte) error {
	if string(reply) == "gone" {
		p.fatal = snapshot.ErrGone
		return p.fatal
	}
	p.left--
	return nil
}

func (p *chunks) Retry(request []byte) { p.missing = append(p.missing, request...) }
func (p *chunks) Err() error           { return p.fatal }
func (p *chunks) Done() bool           { return p.left == 0 }
func (p *chunks) Close() error         { p.closed = true; return nil }

// openInstall returns an install with an open installation.
func openInstall(t *testing.T, r snapshot.Installation) *Install {
	t.Helper()
	i := NewInstall(raft.SnapshotMeta{}, nil)
	requireStep(t, i, 0, InstallOpen)
	i.Opened(0, r, nil)
	return i
}

func requireStep(t *testing.T, i *Install, now time.Duration, want InstallStep) InstallRequest {
	t.Helper()
	step, request := i.Next(now)
	require.Equal(t, want, step)
	return request
}

// A host that had a deadline while it waits for replies would spin.
func TestInstallSleepsWhileItWaitsForReplies(t *testing.T) {
	i := openInstall(t, newChunks(2))
	request := requireStep(t, i, 5, InstallSend)
	requireStep(t, i, 5, InstallWait)
	_, ok := i.Deadline()
	require.False(t, ok, "only a reply changes anything")

	i.Replied(5, request, nil, errors.New("no connection"))
	requireStep(t, i, 5, InstallWait)
	at, ok := i.Deadline()
	require.True(t, ok)
	require.Equal(t, 5+firstInstallPause, at)
	requireStep(t, i, at, InstallSend)
}

func TestInstallCountsOneReplyForARequest(t *testing.T) {
	r := newChunks(2)
	i := openInstall(t, r)
	first := requireStep(t, i, 0, InstallSend)
	i.Replied(0, first, nil, nil)
	i.Replied(0, first, nil, nil)
	require.Equal(t, 1, r.left, "the second reply does not count")
	second := requireStep(t, i, 0, InstallSend)
	i.Replied(0, first, nil, errors.New("late"))
	requireStep(t, i, 0, InstallWait)
	i.Replied(0, second, nil, nil)
	requireStep(t, i, 0, InstallPublish)

	i.Published(0, raft.ErrCorrupt)
	require.True(t, r.closed)
	at, _ := i.Deadline()
	requireStep(t, i, at+lastInstallPause, InstallOpen)
	again := newChunks(1)
	i.Opened(0, again, nil)
	i.Replied(0, second, nil, nil)
	require.Equal(t, 1, again.left, "nor does a reply to an earlier installation")
}

func TestInstallEndsWhenTheSnapshotIsGone(t *testing.T) {
	i := openInstall(t, newChunks(1))
	request := requireStep(t, i, 0, InstallSend)
	i.Replied(0, request, []byte("gone"), nil)
	requireStep(t, i, 0, InstallWait)
	at, ok := i.Deadline()
	require.True(t, ok)
	require.Equal(t, firstInstallPause, at)
	requireStep(t, i, at, InstallGone)
	requireStep(t, i, at, InstallWait)
	_, ok = i.Deadline()
	require.False(t, ok, "it is over")
}

// A leader may name a snapshot again and again that it does not have.
func TestInstallPausesLongerEachTimeASnapshotIsGone(t *testing.T) {
	var last *Install
	for _, want := range []time.Duration{firstInstallPause, 2 * firstInstallPause} {
		i := NewInstall(raft.SnapshotMeta{}, last)
		requireStep(t, i, 0, InstallOpen)
		i.Opened(0, nil, snapshot.ErrGone)
		at, _ := i.Deadline()
		require.Equal(t, want, at)
		last = i
	}
	i := NewInstall(raft.SnapshotMeta{}, last)
	requireStep(t, i, 0, InstallOpen)
	i.Opened(0, newChunks(0), nil)
	requireStep(t, i, 0, InstallPublish)
	i.Published(0, nil)
	require.Zero(t, NewInstall(raft.SnapshotMeta{}, i).gonePause, "a success resets it")
}

func TestInstallPausesInProportionToAnAttemptThatFilledTheDisk(t *testing.T) {
	const begin = time.Hour
	for took, want := range map[time.Duration]time.Duration{
		0: time.Second, 100 * time.Millisecond: 3 * time.Second, time.Minute: 30 * time.Second,
	} {
		i := NewInstall(raft.SnapshotMeta{}, nil)
		requireStep(t, i, begin, InstallOpen)
		i.Opened(begin, newChunks(0), nil)
		requireStep(t, i, begin+took, InstallPublish)
		i.Published(begin+took, raft.ErrDiskFull)
		at, _ := i.Deadline()
		require.Equal(t, begin+took+want, at)
	}
}
