package service

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/node"
)

// A load balancer sends no new connection to an unready member, but leaves the open ones alone. So the member itself
// must make its clients reconnect.

const (
	// readinessPause is the time between two checks of the member's own readiness.
	readinessPause = 2 * time.Second
	// unreadyAfter is how many checks in a row must fail. One is not enough, because a short stall would then make all
	// clients reconnect at once.
	unreadyAfter = 2
	// behindLag is how far a member may be behind before it asks clients to prefer others. That costs them little, so it happens
	// well before the member is unready. The member gets behindPatience to catch up.
	behindLag      = 2 * time.Second
	behindPatience = 100 * time.Millisecond
)

var errUnready = errors.New("this member is not ready, so it may be missing events")

// readiness has the result of the server's checks of its own readiness. The zero value is ready.
type readiness struct {
	// check is the check behind /raft/readyz. It is nil until the admin routes are mounted.
	check   atomic.Pointer[bridge.ReadinessCheck]
	failing atomic.Bool
	// lagging is true if the backend did not keep up at the last check.
	lagging atomic.Bool
	// members is the latest list of members, which each check refreshes. It is nil without Config.ListMembers.
	members atomic.Pointer[string]

	mu sync.Mutex
	// feeds is canceled to end the feeds that are open. It is nil until the next feed is opened.
	feeds       context.Context
	cancelFeeds context.CancelFunc
}

// behindHeader asks package client to prefer other members.
const behindHeader = "Raft-Behind"

func (r *readiness) isBehind() bool { return r.lagging.Load() || r.failing.Load() }

// shedsClients reports whether clients would be better off with another member.
func (s *Server) shedsClients(ctx context.Context, b Backend) bool {
	// A single replica can make a cluster's process unready. That process still serves every group, through other replicas
	// if need be, so one broken tenant must not end the connections and feeds of the rest.
	if process, ok := b.(clusterhealth.Holder); ok {
		return clusterhealth.Unwrap(process).CutOff(ctx)
	}
	check := s.readiness.check.Load()
	return check != nil && (*check)(ctx) != nil
}

// watchReadiness calls [Server.shedsClients] until ctx ends. While the answer is yes, the server keeps no connection
// alive, and ends its feeds after each check.
func (s *Server) watchReadiness(ctx context.Context, b Backend) {
	for failures := 0; ; {
		select {
		case <-time.After(readinessPause):
		case <-ctx.Done():
			return
		}
		s.readiness.lagging.Store(!keepsUp(ctx, b))
		failures++
		if !s.shedsClients(ctx, b) {
			failures = 0
		}
		if ctx.Err() != nil {
			return
		}
		failing := failures >= unreadyAfter
		s.readiness.failing.Store(failing)
		// This also closes the idle HTTP/1 connections. Each would otherwise cost its client one more attempt.
		s.http.SetKeepAlivesEnabled(!failing)
		if failing {
			s.readiness.endFeeds()
		}
		if s.config.ListMembers {
			s.refreshMemberList(b)
		}
	}
}

// keepsUp reports whether a member keeps up with its group, or a process with most of its groups. The answer is yes for a
// backend of the program's own, of which only readiness is known.
func keepsUp(ctx context.Context, b Backend) bool {
	switch b := b.(type) {
	case *node.Node:
		return handle.Open(b).AwaitKeepsUp(ctx, behindLag, behindPatience) == nil
	case *node.Host:
		return handle.Open(b).KeepsUp()
	case clusterhealth.Holder:
		return handle.Open(clusterhealth.Unwrap(b).Host()).KeepsUp()
	}
	return true
}

// closeIfUnready makes a response close its connection, unless the member is ready. Over HTTP/2, net/http sends GOAWAY
// in place of the header, and lets the open requests finish.
func (s *Server) closeIfUnready(h http.Header) {
	if s.readiness.failing.Load() || s.ready() != nil {
		h.Set("Connection", "close")
	}
}

// feedContext is like [StreamContext], but also ends with [errUnready] when the member is found to be unready.
func feedContext(r *http.Request) (context.Context, context.CancelFunc) {
	ends, ok := r.Context().Value(streamKey{}).(*streamEnds)
	if !ok {
		return r.Context(), func() {}
	}
	ctx, cancel := context.WithCancelCause(StreamContext(r))
	forget := ends.readiness.afterFailure(func() { cancel(errUnready) })
	return ctx, func() {
		forget()
		cancel(nil)
	}
}

// afterFailure arranges for f to run at the next call of endFeeds.
func (r *readiness) afterFailure(f func()) (forget func() bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.feeds == nil {
		r.feeds, r.cancelFeeds = context.WithCancel(context.Background())
	}
	return context.AfterFunc(r.feeds, f)
}

func (r *readiness) endFeeds() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.feeds != nil {
		r.cancelFeeds()
		r.feeds = nil
	}
}
