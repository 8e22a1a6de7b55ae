package member

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// AdminClient sends one membership change or leadership transfer to the leader, and resends it to each new leader until
// the outcome is known. It does no I/O: the caller executes the step that Next returns, and reports back with Replied or
// Decided. It corresponds to com.alipay.sofa.jraft.CliService.
//
// A resent or delayed change must not take effect twice, because it could undo a later change. So each change is a
// compare-and-swap on the log index of the newest configuration, and the leader recognizes duplicates
// ([core.Core.Change]).
//
// If the caller gave no expected index, the client uses the index of this member's newest configuration. If the leader
// rejects that as stale, the client retries with the leader's index, but only if no earlier attempt can have taken
// effect.
type AdminClient struct {
	self    raft.PeerID
	unit    time.Duration
	until   time.Duration // the caller's deadline, or 0 for none
	request AdminRequest
	// unbound is true if the caller left it to the client to set IfIndex, the index of the configuration that a
	// membership change expects to replace.
	unbound bool

	leader   raft.PeerID // the leader at the last call of Next
	target   raft.PeerID // the member that the last attempt was sent to
	attempts uint64      // the number of the last attempt
	inFlight bool        // the last attempt has no reply yet
	// wait is when the current attempt times out or, between attempts, when the retry backoff ends.
	wait time.Duration

	// accepted is true if the member last contacted has replied that it is still working on the request.
	accepted bool
	// lost counts the unanswered attempts sent to the current target. They may still arrive.
	lost   int
	unsure bool // an earlier attempt may have taken effect, or may still do so

	last      error // why the last attempt did not finish the request
	cause     error // why the caller stopped waiting
	withdrawn bool
	over      bool
	reply     AdminReply
}

// AdminStep is an action that [AdminClient.Next] asks its caller to perform.
type AdminStep uint8

// The steps that [AdminClient.Next] returns.
const (
	// AdminWait means that there is nothing to do. Call Next when the leader changes, and at [AdminClient.Deadline].
	AdminWait AdminStep = iota
	// AdminSend asks the caller to send AdminAttempt.Bytes to AdminAttempt.To, and then to call [AdminClient.Replied].
	AdminSend
	// AdminServe means that this member is the leader. Pass the request to the local [AdminServer], and its reply to
	// [AdminClient.Decided].
	AdminServe
	// AdminWithdraw asks the caller to cancel the request at the local [AdminServer], which still replies.
	AdminWithdraw
	AdminDone // the outcome is available from [AdminClient.Reply]
)

// AdminAttempt is one attempt to send a request. It supersedes the previous attempt, whose reply is then ignored.
type AdminAttempt struct {
	Number  uint64
	To      raft.Peer
	Request AdminRequest
	Bytes   []byte // the encoded request; set only for AdminSend
}

// The timeouts of admin requests scale with [adminUnit], which is the election timeout, capped at one second.
const (
	// adminReplyUnits is how many election timeouts (each capped at one second) the client waits for a reply before it
	// considers an attempt lost. A healthy server replies within one such timeout.
	adminReplyUnits = 3
	// adminNeglectUnits is how many election timeouts (each capped at one second) the server waits for a client's next
	// poll before it cancels the client's request.
	adminNeglectUnits = 5
	// adminPauses sets the pause between two attempts of an admin request. The pause is the election timeout (capped at
	// one second) divided by this number.
	adminPauses = 10
)

// adminUnit returns the base duration from which the timeouts of admin requests are derived.
func adminUnit(electionTimeout time.Duration) time.Duration {
	return min(electionTimeout, time.Second)
}

// NewAdminClient returns a client that sends r to the leader. The first argument is the local member's ID, and the last
// is the caller's deadline, or 0 for none. r.ID must be random.
func NewAdminClient(
	self raft.PeerID, electionTimeout time.Duration, r AdminRequest, until time.Duration,
) *AdminClient {
	return &AdminClient{
		self: self, unit: adminUnit(electionTimeout), until: until, request: r,
		unbound: r.Op == OpChangePeers && r.IfIndex == 0, last: raft.ErrNoLeader,
	}
}

// Next returns the client's next step. Pass the current leader (or zero), the index of this member's newest
// configuration, and whether this member was removed. A removed member only continues a request that it has already
// sent, and only while it knows a leader.
func (c *AdminClient) Next(
	now time.Duration, leader raft.Peer, known raft.Index, removed bool,
) (AdminStep, AdminAttempt) {
	c.leader = leader.ID
	if c.inFlight && c.target != c.self &&
		(now >= c.wait || c.cause != nil || (leader.ID != "" && leader.ID != c.target)) {
		c.noReply(now, c.whyNoReply(now))
	}
	switch {
	case c.over:
		return AdminDone, AdminAttempt{}
	case c.inFlight && c.cause != nil && !c.withdrawn:
		c.withdrawn = true
		return AdminWithdraw, AdminAttempt{Number: c.attempts, Request: c.request}
	case c.inFlight:
		return AdminWait, AdminAttempt{}
	case c.cause != nil && c.attempts == 0 && leader.ID != "":
		return c.end(AdminReply{Err: c.cause})
	case c.cause != nil:
		return c.end(AdminReply{Err: fmt.Errorf("%w: %w", c.last, c.cause)})
	case removed && c.attempts == 0:
		return c.end(AdminReply{Err: raft.ErrRemoved})
	case removed && leader.ID == "":
		return c.end(AdminReply{Err: fmt.Errorf("%w: %w", c.last, raft.ErrRemoved)})
	case leader.ID == "" || (leader.ID == c.target && now < c.wait):
		return AdminWait, AdminAttempt{}
	}
	return c.attempt(now, leader, known)
}

func (c *AdminClient) attempt(
	now time.Duration, leader raft.Peer, known raft.Index,
) (AdminStep, AdminAttempt) {
	if open := c.accepted || c.lost > 0; open && leader.ID != c.target {
		c.unsure, c.accepted, c.lost = true, false, 0
		if c.request.Op == OpTransfer && (c.request.To == "" || c.request.To == leader.ID) {
			// Report success without a reply: leadership has moved, and the new leader satisfies the request.
			return c.end(AdminReply{To: leader.ID})
		}
	}
	if c.unbound && c.request.IfIndex == 0 {
		c.request.IfIndex = max(known, 1)
	}
	if c.until != 0 {
		c.request.Patience = max(c.until-now, time.Millisecond)
	}
	a := AdminAttempt{Number: c.attempts + 1, To: leader, Request: c.request}
	step := AdminServe
	if leader.ID != c.self {
		step = AdminSend
		var err error
		if a.Bytes, err = EncodeAdminRequest(&c.request); err != nil {
			return c.end(AdminReply{Err: err})
		}
	}
	c.target, c.attempts, c.inFlight = leader.ID, a.Number, true
	c.wait = now + adminReplyUnits*c.unit
	return step, a
}

// Deadline returns when to call Next again. It returns false if no timer is needed, because the client only waits for
// an event such as a reply or a new leader.
func (c *AdminClient) Deadline() (time.Duration, bool) {
	if c.inFlight {
		return c.wait, c.target != c.self
	}
	return c.wait, !c.over && c.leader != ""
}

// Replied reports the outcome of [AdminSend]: the encoded reply, or the transport's error.
func (c *AdminClient) Replied(now time.Duration, attempt uint64, reply []byte, err error) {
	if !c.inFlight || attempt != c.attempts {
		return
	}
	var r AdminReply
	switch {
	case err == nil:
		r, err = DecodeAdminReply(reply)
		r.Err = callerr.FromPeer(r.Err)
	case errors.Is(err, raft.ErrTooLarge), errors.Is(err, raft.ErrWrongCluster):
		r, err = AdminReply{Err: err}, nil
	case errors.Is(err, transport.ErrNoMember), errors.Is(err, raft.ErrBusy): // the request was not accepted
		r, err = AdminReply{Err: fmt.Errorf("%w: %w", raft.ErrNoLeader, err)}, nil
	}
	if err != nil {
		c.noReply(now, fmt.Errorf("%w: %w", raft.ErrNoLeader, err))
		return
	}
	if errors.Is(r.Err, raft.ErrStopped) || errors.Is(r.Err, raft.ErrFailed) {
		r.Err = fmt.Errorf("%w: the last leader, %s, is down: %s", raft.ErrNoLeader, c.target,
			r.Err.Error())
	}
	c.Decided(now, attempt, r)
}

// whyNoReply explains why the attempt in flight ends without a reply. A caller that stops waiting before the reply is
// due has learned nothing about the leader, unless an earlier attempt got no reply either.
func (c *AdminClient) whyNoReply(now time.Duration) error {
	if c.leader != c.target || now >= c.wait || c.lost > 0 {
		return fmt.Errorf("%w: no reply from %s", raft.ErrNoLeader, c.target)
	}
	err := fmt.Errorf("the leader %s has not answered yet", c.target)
	if errors.Is(c.cause, context.DeadlineExceeded) {
		return lateReplyError{err}
	}
	return err
}

// lateReplyError means that the leader has not replied by the caller's deadline. It wraps [raft.ErrNoLeader], on which
// programs retry, but omits that error's text, because the leader may be working.
type lateReplyError struct{ error }

func (lateReplyError) Unwrap() error { return raft.ErrNoLeader }

// noReply ends an attempt that got no reply. The request may have arrived, or may still arrive.
func (c *AdminClient) noReply(now time.Duration, err error) {
	c.inFlight, c.last = false, err
	c.lost++
	c.wait = now + c.unit/adminPauses
}

// Decided handles the reply of an admin server, whether local or remote.
func (c *AdminClient) Decided(now time.Duration, attempt uint64, r AdminReply) {
	if !c.inFlight || attempt != c.attempts {
		return
	}
	if r.Known && !c.accepted && c.lost > 0 {
		// The server already knows this request, so one of the unanswered attempts did arrive.
		c.lost--
	}
	// An attempt may take effect without the client's knowledge in three cases: it got no reply, the server forgot it
	// in a restart, or the server does not know the outcome.
	c.unsure = c.unsure || c.lost > 0 || (c.accepted && !r.Known) || r.Unknown
	c.inFlight, c.accepted, c.lost = false, r.Pending, 0
	c.wait = now + c.unit/adminPauses
	if r.Pending {
		c.last = fmt.Errorf("the leader %s has not decided yet", c.target)
		return
	}
	// Use a new request ID for any retry. The server would answer the old ID with its cached reply.
	c.request.ID++
	switch {
	case c.unbound && !c.unsure && errors.Is(r.Err, raft.ErrConfigurationStale) &&
		r.Configuration.Index != 0:
		c.last, c.request.IfIndex, c.wait = r.Err, r.Configuration.Index, now
	case errors.Is(r.Err, errNeglected):
	case undecided(c.request.Op, r.Err):
		c.last = r.Err
	default:
		c.end(r)
	}
}

// undecided reports whether err means that the request should be retried, because the target is not a stable leader.
func undecided(op AdminOp, err error) bool {
	return errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrNoLeader) ||
		errors.Is(err, raft.ErrLeadershipLost) ||
		(op == OpChangePeers && errors.Is(err, raft.ErrTransferring))
}

func (c *AdminClient) end(r AdminReply) (AdminStep, AdminAttempt) {
	r.Unknown = r.Err != nil && (c.unsure || c.accepted || c.lost > 0)
	c.over, c.reply = true, r
	return AdminDone, AdminAttempt{}
}

// Cancel tells the client that the caller has stopped waiting, for the given reason.
func (c *AdminClient) Cancel(cause error) {
	if c.cause == nil {
		c.cause = cause
	}
}

// Reply returns the outcome, once Next has returned [AdminDone].
func (c *AdminClient) Reply() AdminReply { return c.reply }
