package grpcclient

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/status"
)

const balancerName = "jraft"

// gRPC has only a global registry of balancers, which is not safe for use after initialization.
func init() { balancer.Register(builder{}) }

// groupKey is the attribute with which the resolver hands the group to the balancer.
type groupKey struct{}

// group has the connections to the members. It is also gRPC's picker.
type group struct {
	// given has the addresses of New, which are never dropped.
	given []string

	mu      sync.Mutex
	channel balancer.ClientConn
	// links has one link for each given or learned address.
	links []*link
	// name and life identify the first group that a server has described. The servers of other groups get no calls.
	name, life string
	isClosed   bool
	// changed is closed and replaced when a link has changed.
	changed chan struct{}
}

// builder makes a groupBalancer.
type builder struct{}

// Name implements balancer.Builder.
func (builder) Name() string { return balancerName }

// Build implements balancer.Builder.
func (builder) Build(channel balancer.ClientConn, _ balancer.BuildOptions) balancer.Balancer {
	return &groupBalancer{channel: channel}
}

// groupBalancer starts and ends a group.
type groupBalancer struct {
	channel balancer.ClientConn
	group   *group
}

// UpdateClientConnState implements balancer.Balancer. The resolver causes only one call.
func (b *groupBalancer) UpdateClientConnState(s balancer.ClientConnState) error {
	g, ok := s.ResolverState.Attributes.Value(groupKey{}).(*group)
	if !ok {
		return balancer.ErrBadResolverState
	}
	b.group = g
	g.update(func() {
		g.channel = b.channel
		g.setAddresses(nil)
	})
	return nil
}

// Close implements balancer.Balancer.
func (b *groupBalancer) Close() {
	if g := b.group; g != nil {
		g.update(func() {
			for _, l := range g.links {
				l.subConn.Shutdown()
			}
			g.links, g.isClosed = nil, true
		})
	}
}

// ResolverError implements balancer.Balancer.
func (*groupBalancer) ResolverError(error) {}

// UpdateSubConnState implements balancer.Balancer.
func (*groupBalancer) UpdateSubConnState(balancer.SubConn, balancer.SubConnState) {}

// ExitIdle implements balancer.Balancer.
func (*groupBalancer) ExitIdle() {}

// update runs a change under g.mu, and then wakes the calls and streams that wait for a link.
func (g *group) update(change func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isClosed {
		return
	}
	change()
	close(g.changed)
	g.changed = make(chan struct{})
	state := connectivity.Connecting
	if slices.ContainsFunc(g.links, func(l *link) bool { return l.rank() > unusable }) {
		state = connectivity.Ready
	} else if g.allHaveFailed() {
		state = connectivity.TransientFailure
	}
	g.channel.UpdateState(balancer.State{ConnectivityState: state, Picker: g})
}

// setAddresses keeps links to the given and the learned addresses, and closes the others after their open calls. It requires g.mu.
func (g *group) setAddresses(learned []string) {
	wanted := slices.Concat(g.given, learned)
	for _, l := range slices.Clone(g.links) {
		if !slices.Contains(wanted, l.addr) {
			g.drop(l)
		}
	}
	for _, addr := range wanted {
		if !slices.ContainsFunc(g.links, func(l *link) bool { return l.addr == addr }) {
			g.connect(addr)
		}
	}
}

// drop requires g.mu.
func (g *group) drop(l *link) {
	l.isDropped = true
	l.subConn.Shutdown()
	g.links = slices.DeleteFunc(g.links, func(other *link) bool { return other == l })
}

// connect adds a link. It requires g.mu.
func (g *group) connect(addr string) {
	l := &link{group: g, addr: addr}
	var err error
	//lint:ignore SA1019 only a SubConn with several addresses is deprecated
	l.subConn, err = g.channel.NewSubConn([]resolver.Address{{Addr: addr, ServerName: addr}}, balancer.NewSubConnOptions{
		StateListener: func(s balancer.SubConnState) { g.update(func() { g.noteState(l, s) }) },
	})
	if err != nil {
		return // the channel is closing
	}
	g.links = append(g.links, l)
	l.subConn.Connect()
}

// noteState requires g.mu.
func (g *group) noteState(l *link, s balancer.SubConnState) {
	switch {
	case l.isDropped:
	case l.hasConnected:
		// Never reconnect a SubConn. The new connection might lead to a program that ignores keys, and get a retry that was
		// picked for the old connection.
		g.drop(l)
		g.connect(l.addr)
	case s.ConnectivityState == connectivity.Ready:
		l.hasConnected, l.problem = true, nil
		l.subConn.GetOrBuildProducer(l) // gRPC ends the producer with the connection
	case s.ConnectivityState == connectivity.TransientFailure:
		l.problem = s.ConnectionError
	case s.ConnectivityState == connectivity.Idle:
		l.subConn.Connect()
	}
}

// best returns the usable link with the highest rank among those that allowed accepts, or nil. It returns a silent link only
// if no link answers. It requires g.mu.
func (g *group) best(allowed func(*link) bool) (best *link) {
	floor := unusable
	if slices.ContainsFunc(g.links, func(l *link) bool { return l.rank() > silent }) {
		floor = silent
	}
	for _, l := range g.links {
		if l.rank() > floor && allowed(l) {
			best, floor = l, l.rank()
		}
	}
	return best
}

// allHaveFailed requires g.mu.
func (g *group) allHaveFailed() bool {
	return !slices.ContainsFunc(g.links, func(l *link) bool { return l.problem == nil })
}

// problems explains why no link has taken a call. It requires g.mu.
func (g *group) problems() error {
	text := "no member can take the call"
	for _, l := range g.links {
		if l.problem != nil {
			text += fmt.Sprintf("; %s: %v", l.addr, l.problem)
		}
	}
	return errors.New(text)
}

// Pick implements balancer.Picker. A unary call has chosen its link already.
func (g *group) Pick(info balancer.PickInfo) (balancer.PickResult, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if a, ok := info.Ctx.Value(attemptKey{g}).(*attempt); ok {
		// gRPC picks again only if the server has not seen the call, because its other retries are disabled.
		a.isUnsent = a.link.isDropped
		if a.isUnsent {
			return balancer.PickResult{}, status.Error(codes.Unavailable, "the connection has ended before the call was sent")
		}
		return balancer.PickResult{SubConn: a.link.subConn}, nil
	}
	if l := g.best(func(*link) bool { return true }); l != nil {
		return balancer.PickResult{SubConn: l.subConn}, nil
	}
	if g.allHaveFailed() {
		return balancer.PickResult{}, g.problems()
	}
	return balancer.PickResult{}, balancer.ErrNoSubConnAvailable
}
