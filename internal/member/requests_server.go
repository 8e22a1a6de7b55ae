package member

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// AdminServer receives the admin requests of a member's own users and of other members, passes them
// to the core, and sends the replies. Clients repeat a request until it is decided; the same id
// means the same request. It corresponds to
// com.alipay.sofa.jraft.rpc.impl.cli.BaseCliRequestProcessor.
//
// The host passes what Next returns to the core, and reports the core's decisions with Changed and
// Transferred.
type AdminServer struct {
	unit     time.Duration
	requests []*served // oldest first
	open     int       // requests that are not decided
	waiting  int       // callers that are other members
	number   uint64    // of the newest request
	tasks    []AdminTask
}

// AdminCaller waits for the reply to a request, and gets exactly one.
type AdminCaller interface{ AdminReplied(r AdminReply) }

// served is a request that the server knows.
type served struct {
	AdminRequest
	number    uint64
	callers   []adminCaller
	until     time.Duration // withdrawn then, unless it is repeated; only for other members
	withdrawn bool
	decided   bool
	reply     AdminReply
}

type adminCaller struct {
	AdminCaller
	known bool          // the server knew the request already
	until time.Duration // asked to poll again then; only for other members
}

// AdminTask is an input for the core.
type AdminTask struct {
	Number    uint64 // identifies the request to the core
	Request   AdminRequest
	Withdrawn error // why the change is withdrawn; nil: it begins
}

// do passes the task to the core.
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
	maxAdminOpen    = 64 // requests that are not decided
	maxAdminDecided = 64 // requests of other members whose replies are kept
	// maxAdminWaiting is how many requests of other members may wait for a decision. Each occupies one
	// of the transport's slots, which snapshot requests of all groups need, too. Further ones are
	// asked to poll again.
	maxAdminWaiting = 4
)

// errNeglected is why a request is withdrawn whose sender stopped polling.
var errNeglected = errors.New("request withdrawn: its sender stopped polling for the outcome")

// NewAdminServer returns the server of a member that has just started.
func NewAdminServer(electionTimeout time.Duration) *AdminServer {
	return &AdminServer{unit: adminUnit(electionTimeout)}
}

// Receive takes a request. The caller gets the reply when the request is decided. Another member is
// asked to poll again after a while, and may do so even if it is no longer allowed to send new
// requests: it may have removed itself.
func (s *AdminServer) Receive(now time.Duration, r AdminRequest, who AdminCaller) {
	i := slices.IndexFunc(s.requests, func(q *served) bool {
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
		s.requests = append(s.requests, &served{AdminRequest: r, number: s.number})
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

// Withdraw reports that a user of this member no longer waits for a request. The caller gets a
// reply with the outcome.
func (s *AdminServer) Withdraw(id uint64, cause error) {
	for _, q := range s.requests {
		if q.ID == id && q.From == "" {
			s.withdraw(q, cause)
			return
		}
	}
}

func (s *AdminServer) withdraw(q *served, cause error) {
	if q.withdrawn || q.decided {
		return
	}
	q.withdrawn = true
	if q.Op == OpTransfer { // a transfer can't be undone
		s.decide(q.number, AdminReply{Err: cause, Unknown: true})
		return
	}
	s.tasks = append(s.tasks, AdminTask{Number: q.number, Request: q.AdminRequest, Withdrawn: cause})
}

// Next returns the next task for the core; false: none now.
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

// Deadline returns when Next will have something to do although nothing is received; false: never.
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

// expire asks other members to poll again, and withdraws requests whose sender stopped polling.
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

// Changed takes the core's decision about a change.
func (s *AdminServer) Changed(ch *core.Changed) {
	s.decide(ch.ID, AdminReply{Configuration: ch.Configuration, Err: ch.Err, Unknown: ch.Unknown})
}

// Transferred takes the core's decision about a transfer of leadership.
func (s *AdminServer) Transferred(t *core.Transferred) {
	s.decide(t.ID, AdminReply{To: t.To, Err: t.Err, Unknown: t.Unknown})
}

// decide replies to all callers that wait for a request. It keeps the reply for another member that
// may repeat the request, because the reply may be lost.
func (s *AdminServer) decide(number uint64, r AdminReply) {
	i := slices.IndexFunc(s.requests, func(q *served) bool { return q.number == number })
	if i < 0 || s.requests[i].decided {
		return // the transfer was withdrawn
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
		i = slices.IndexFunc(s.requests, func(q *served) bool { return q.decided })
		s.requests = slices.Delete(s.requests, i, i+1)
	}
}

// End replies to all callers, because the member stops.
func (s *AdminServer) End(cause error) {
	for _, q := range slices.Clone(s.requests) {
		s.decide(q.number, AdminReply{Err: cause, Unknown: true})
	}
}
