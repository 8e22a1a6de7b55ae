package member

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// AdminServer receives admin requests from local callers and from other members, passes them to the core, and sends the
// replies. Clients repeat a request until it has an outcome, and the server recognizes a repeated request by its ID. It
// corresponds to com.alipay.sofa.jraft.rpc.impl.cli.BaseCliRequestProcessor.
//
// The host passes the tasks that Next returns to the core, and reports their outcomes with Changed and Transferred.
type AdminServer struct {
	unit     time.Duration
	requests []*trackedRequest // oldest first
	open     int               // the number of requests without an outcome
	waiting  int               // the number of remote callers that wait for a reply
	number   uint64            // the sequence number of the newest request
	tasks    []AdminTask
}

// AdminCaller waits for the reply to a request, and gets exactly one.
type AdminCaller interface{ AdminReplied(r AdminReply) }

// trackedRequest is a request that the server is executing, or whose reply it has cached.
type trackedRequest struct {
	AdminRequest
	number  uint64
	callers []adminCaller
	// until is when the server cancels a request from another member. Each poll by that member extends the deadline.
	until     time.Duration
	withdrawn bool
	decided   bool
	reply     AdminReply
}

type adminCaller struct {
	AdminCaller
	// known is set if this call repeats a request that the server had already received.
	known bool
	// until is when a remote caller gets a Pending reply, which makes it poll again.
	until time.Duration
}

// AdminTask tells the core to start or to abandon an admin request.
type AdminTask struct {
	// Number is the request's ID in the Raft core, which reports the outcome under the same ID.
	Number  uint64
	Request AdminRequest
	// Withdrawn is the reason for canceling a membership change. It is nil if the task starts a request.
	Withdrawn error
}

func (t *AdminTask) do(now time.Duration, c *core.Core) {
	switch {
	case t.Withdrawn != nil:
		c.AbandonChange(now, t.Number, t.Withdrawn)
	case t.Request.Op == OpTransfer:
		c.Transfer(now, t.Number, t.Request.To)
	default:
		c.Change(now, core.Change{
			ID: t.Number, Edits: t.Request.Edits, IfIndex: t.Request.IfIndex,
		})
	}
}

const (
	// maxAdminOpen limits how many admin requests may be in progress at once.
	maxAdminOpen    = 64
	maxAdminDecided = 64 // the limit of cached replies to remote requests
	// maxAdminWaiting limits the remote callers that may block until there is an outcome. Each occupies one of the
	// transport's request slots, which the snapshot transfers of all groups also need. Further callers are told to poll
	// again.
	maxAdminWaiting = 4
)

// errNeglected is the cause with which the server withdraws a request whose sender has stopped polling.
var errNeglected = errors.New("request withdrawn: its sender stopped polling for the outcome")

// NewAdminServer returns the server of a member that has just started.
func NewAdminServer(electionTimeout time.Duration) *AdminServer {
	return &AdminServer{unit: adminUnit(electionTimeout)}
}

// Receive handles an admin request, and replies when the outcome is known. A remote caller may get a Pending reply
// instead, and then polls by resending the request.
//
// Polls need no authorization, because the request may have removed its sender from the group.
func (s *AdminServer) Receive(now time.Duration, r AdminRequest, who AdminCaller) {
	i := slices.IndexFunc(s.requests, func(q *trackedRequest) bool {
		return q.ID == r.ID && q.From == r.From
	})
	known := i >= 0
	switch {
	case known:
	case r.From != "" && !r.Allowed:
		who.AdminReplied(AdminReply{Unauthorized: true})
		return
	case s.open >= maxAdminOpen:
		who.AdminReplied(AdminReply{
			Err: fmt.Errorf("%w: %d changes and transfers are pending", raft.ErrBusy, s.open),
		})
		return
	default:
		i = len(s.requests)
		s.number++
		s.open++
		s.requests = append(s.requests, &trackedRequest{AdminRequest: r, number: s.number})
		s.tasks = append(s.tasks, AdminTask{Number: s.number, Request: r})
	}
	q := s.requests[i]
	caller := adminCaller{AdminCaller: who, known: known}
	if q.decided {
		caller.reply(q.reply)
		return
	}
	if r.From != "" {
		patience := adminNeglectUnits * s.unit
		if r.Patience > 0 {
			patience = min(patience, r.Patience)
		}
		q.until = now + patience
		if s.waiting == maxAdminWaiting || q.withdrawn {
			caller.reply(AdminReply{Pending: true})
			return
		}
		s.waiting++
		caller.until = now + s.unit
	}
	q.callers = append(q.callers, caller)
}

func (c *adminCaller) reply(r AdminReply) {
	r.Known = c.known
	c.AdminReplied(r)
}

// Withdraw tries to cancel a local caller's request. The caller still gets a reply with the outcome.
func (s *AdminServer) Withdraw(id uint64, cause error) {
	for _, q := range s.requests {
		if q.ID == id && q.From == "" {
			s.withdraw(q, cause)
			return
		}
	}
}

func (s *AdminServer) withdraw(q *trackedRequest, cause error) {
	if q.withdrawn || q.decided {
		return
	}
	q.withdrawn = true
	// A leadership transfer can't be cancelled, so reply at once that its outcome is unknown.
	if q.Op == OpTransfer {
		s.decide(q.number, AdminReply{Err: cause, Unknown: true})
		return
	}
	s.tasks = append(s.tasks, AdminTask{Number: q.number, Request: q.AdminRequest, Withdrawn: cause})
}

// Next returns the next task for the core, or false if there is none.
func (s *AdminServer) Next(now time.Duration) (t AdminTask, ok bool) {
	if at, waits := s.Deadline(); waits && now >= at {
		s.expire(now)
	}
	if len(s.tasks) == 0 {
		return t, false
	}
	t, s.tasks = s.tasks[0], s.tasks[1:]
	return t, true
}

// Deadline returns the next time at which Next has a timeout to handle, or false if there is none.
func (s *AdminServer) Deadline() (at time.Duration, ok bool) {
	if s.open == 0 {
		return 0, false
	}
	add := func(t time.Duration) {
		if !ok || t < at {
			at, ok = t, true
		}
	}
	for _, q := range s.requests {
		if q.decided || q.From == "" {
			continue
		}
		if !q.withdrawn {
			add(q.until)
		}
		for i := range q.callers {
			add(q.callers[i].until)
		}
	}
	return at, ok
}

// expire handles the timeouts of requests from other members. A caller that has waited too long gets a Pending reply,
// which makes it poll again. A request whose sender has stopped polling is cancelled.
func (s *AdminServer) expire(now time.Duration) {
	for _, q := range slices.Clone(s.requests) {
		if q.decided || q.From == "" {
			continue
		}
		q.callers = slices.DeleteFunc(q.callers, func(c adminCaller) bool {
			if now < c.until {
				return false
			}
			s.waiting--
			c.reply(AdminReply{Pending: true})
			return true
		})
		if now >= q.until {
			s.withdraw(q, errNeglected)
		}
	}
}

// Changed reports the outcome of a membership change.
func (s *AdminServer) Changed(ch *core.Changed) {
	s.decide(ch.ID, AdminReply{Configuration: ch.Configuration, Err: ch.Err, Unknown: ch.Unknown})
}

// Transferred reports the outcome of a leadership transfer.
func (s *AdminServer) Transferred(t *core.Transferred) {
	s.decide(t.ID, AdminReply{To: t.To, Err: t.Err, Unknown: t.Unknown})
}

// decide sends a request's outcome to all waiting callers. Replies to other members are cached, in case they get lost
// and the request is repeated.
func (s *AdminServer) decide(number uint64, r AdminReply) {
	i := slices.IndexFunc(s.requests, func(q *trackedRequest) bool { return q.number == number })
	if i < 0 || s.requests[i].decided {
		// The request was already answered. That happens when a caller gives up on a leadership transfer: it gets a
		// reply immediately, but the transfer continues and reports its outcome later.
		return
	}
	q := s.requests[i]
	q.decided, q.reply = true, r
	s.open--
	for _, c := range q.callers {
		if q.From != "" {
			s.waiting--
		}
		c.reply(r)
	}
	q.callers, q.Edits = nil, nil
	if q.From == "" || q.withdrawn {
		s.requests = slices.Delete(s.requests, i, i+1)
	} else if len(s.requests)-s.open > maxAdminDecided {
		i = slices.IndexFunc(s.requests, func(q *trackedRequest) bool { return q.decided })
		s.requests = slices.Delete(s.requests, i, i+1)
	}
}

// End replies to all callers, because the member stops.
func (s *AdminServer) End(cause error) {
	for _, q := range slices.Clone(s.requests) {
		s.decide(q.number, AdminReply{Err: cause, Unknown: true})
	}
}
