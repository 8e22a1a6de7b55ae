package member

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// Install drives the download of one snapshot from another member. It decides when to request chunks, how many at a
// time, and how to retry. A [snapshot.Installation] tracks the missing chunks. The download ends when the snapshot is
// stored, or the sender no longer has it.
//
// The caller, known as the host, performs each step that Next returns, and reports the outcome; see [InstallStep].
type Install struct {
	meta         raft.SnapshotMeta
	installation snapshot.Installation // nil while no installation is open
	// busy is set while the host prepares the snapshot's storage (InstallOpen) or commits the finished download
	// (InstallPublish).
	busy      bool
	notBefore time.Duration // Next returns InstallWait until then
	now       time.Duration // the time of the last call of Next
	openedAt  time.Duration // when the current attempt began

	requests uint64 // the sequence number of the last request
	// inFlight holds the sequence numbers of the chunk requests that await a reply. Replies with any other number are
	// stale.
	inFlight []uint64
	window   int // the maximum length of inFlight

	// There is a separate backoff for each kind of failure: requestPause for a failed chunk request, openPause for a
	// failure of the whole download, and gonePause for a peer that does not have the snapshot.
	requestPause time.Duration
	openPause    time.Duration
	gonePause    time.Duration

	// gone is set if the member from which the snapshot is downloaded does not have it.
	gone bool
	over bool
	err  error // the last error, or nil if the last request succeeded
}

// InstallRequest is a request for a chunk of a snapshot.
type InstallRequest struct {
	Bytes  []byte
	number uint64
}

// InstallStep is an action that [Install.Next] asks its caller to perform.
type InstallStep uint8

// The steps that [Install.Next] returns.
const (
	// InstallWait means that there is nothing to do until a pending operation finishes, or until [Install.Deadline].
	InstallWait InstallStep = iota
	// InstallOpen asks the host to prepare the snapshot store for the download, and to pass the resulting
	// [snapshot.Installation] to [Install.Opened].
	InstallOpen
	// InstallSend asks the host to send a chunk request to the member that has the snapshot, and then to call
	// [Install.Replied].
	InstallSend
	// InstallPublish asks the host to commit the fully downloaded snapshot, and then to call [Install.Published].
	InstallPublish
	// InstallGone asks the host to tell the leader that the snapshot is no longer available from its source.
	InstallGone
)

const (
	maxInstallRequests = 4
	firstInstallPause  = 20 * time.Millisecond
	lastInstallPause   = time.Second
	// When the disk fills up, the partial snapshot is deleted, and every retry transfers it again. So the backoff is
	// fullDiskFactor times as long as the failed attempt, from lastInstallPause up to maxFullDiskPause.
	fullDiskFactor   = 30
	maxFullDiskPause = 30 * time.Second
)

// NewInstall starts downloading the snapshot that meta describes. It inherits the "snapshot not found" backoff from the
// previous download, if any, because a leader may keep announcing a snapshot that it lacks.
func NewInstall(meta raft.SnapshotMeta, last *Install) *Install {
	i := &Install{meta: meta}
	if last != nil {
		i.gonePause = last.gonePause
	}
	return i
}

// Next returns the next step. The request is set only for [InstallSend].
func (i *Install) Next(now time.Duration) (step InstallStep, r InstallRequest) {
	i.now = now
	switch {
	case i.over || i.busy || now < i.notBefore:
	case i.gone:
		i.over = true
		return InstallGone, r
	case i.installation == nil:
		i.busy, i.openedAt = true, now
		return InstallOpen, r
	case i.installation.Done():
		i.busy = true
		return InstallPublish, r
	case len(i.inFlight) < i.window:
		if request, ok := i.installation.NextRequest(); ok {
			i.requests++
			i.inFlight = append(i.inFlight, i.requests)
			return InstallSend, InstallRequest{request, i.requests}
		}
		if len(i.inFlight) == 0 {
			i.fail(now, fmt.Errorf("snapshot %v is incomplete, but no chunk is missing", i.meta.Last))
		}
	}
	return InstallWait, r
}

// Deadline returns when to call Next again. It returns false if no timer is needed.
func (i *Install) Deadline() (time.Duration, bool) {
	return i.notBefore, !i.over && !i.busy && i.now < i.notBefore
}

// Opened reports the outcome of [InstallOpen]. On success, i becomes responsible for closing the installation.
func (i *Install) Opened(now time.Duration, in snapshot.Installation, err error) {
	i.busy = false
	if err != nil {
		i.fail(now, err)
		return
	}
	i.installation, i.inFlight, i.window = in, nil, 1
}

// Replied handles the outcome of a chunk request. It ignores duplicate and stale replies.
//
// Each success allows one more concurrent request, up to a limit. An error resets the number to one, because on a slow
// connection concurrent requests might all time out.
func (i *Install) Replied(now time.Duration, r InstallRequest, reply []byte, err error) {
	at := slices.Index(i.inFlight, r.number)
	if i.installation == nil || at < 0 {
		return
	}
	i.inFlight = slices.Delete(i.inFlight, at, at+1)
	if err != nil {
		i.installation.Retry(r.Bytes)
	} else {
		err = i.installation.HandleReply(r.Bytes, reply)
	}
	i.err = err
	if err == nil {
		i.window, i.requestPause = min(i.window+1, maxInstallRequests), 0
	} else {
		i.window, i.requestPause = 1, longerPause(i.requestPause)
		i.notBefore = max(i.notBefore, now+i.requestPause)
	}
	if fatal := i.installation.Err(); fatal != nil {
		i.fail(now, fatal)
	}
}

// Published reports the outcome of [InstallPublish]. Success ends the install.
func (i *Install) Published(now time.Duration, err error) {
	i.busy = false
	if err != nil {
		i.fail(now, err)
		return
	}
	i.installation, i.over, i.gonePause = nil, true, 0
}

// fail closes the installation and backs off. The next installation resumes from the chunks that are on disk.
func (i *Install) fail(now time.Duration, err error) {
	i.err = err
	if i.installation != nil {
		i.err = errors.Join(err, i.installation.Close())
		i.installation = nil
	}
	switch {
	case errors.Is(err, snapshot.ErrGone):
		i.gone, i.gonePause = true, longerPause(i.gonePause)
		i.notBefore = now + i.gonePause
	case errors.Is(err, raft.ErrDiskFull):
		i.notBefore = now + min(max(fullDiskFactor*(now-i.openedAt), lastInstallPause), maxFullDiskPause)
	default:
		i.openPause = longerPause(i.openPause)
		i.notBefore = now + i.openPause
	}
}

func longerPause(d time.Duration) time.Duration {
	return min(max(2*d, firstInstallPause), lastInstallPause)
}

// Delay makes Next wait until the given time. The host uses it to limit bandwidth.
func (i *Install) Delay(until time.Duration) { i.notBefore = max(i.notBefore, until) }

// Err returns the last error, or nil if the last request succeeded.
func (i *Install) Err() error { return i.err }

// Stuck reports whether requests have failed for so long that Err should be logged.
func (i *Install) Stuck() bool { return i.requestPause >= lastInstallPause }

// Close aborts the install. The chunks on disk are kept for the next install.
func (i *Install) Close() error {
	i.over = true
	if i.installation == nil {
		return nil
	}
	in := i.installation
	i.installation = nil
	return in.Close()
}
