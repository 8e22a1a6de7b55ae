package grpcclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/net/grpcwire"
	"github.com/jraft-go/jraft/internal/net/retries"
)

// gRPC's health checks can't replace probes: a frozen server sends no update, and a health watch says nothing of keys or members.
const (
	// probePause is the time between two probes of a link. A server that is not ready is probed after shortProbePause.
	probePause, shortProbePause = time.Second, 200 * time.Millisecond
	// silentAfter is how long a probe may take before calls prefer other links. The probe goes on waiting.
	silentAfter = 1500 * time.Millisecond
	// maxLearned is the most addresses that the client takes from the members' lists.
	maxLearned = 64
)

// rank orders the links by how well they would serve a call.
type rank int

const (
	unusable rank = iota
	silent
	notReady
	// plain is the rank of a server that answers, but has not described itself.
	plain
	ready
	leading
)

// link is at most one connection to one server process, and what probes have shown on that connection. group.mu guards it.
type link struct {
	group   *group
	addr    string
	subConn balancer.SubConn

	hasConnected, hasAnswered, isSilent, isDropped bool
	// appliesKeys is true once the server has described itself. Only a server with the interceptor does so.
	appliesKeys bool
	description grpcwire.Description
	// clockOffset is how far the group's clock is ahead of the local wall clock.
	clockOffset time.Duration
	// problem is why the last attempt to connect, or the last probe, has failed, or why the server is not ready.
	problem error
}

func (l *link) rank() rank {
	switch d := &l.description; {
	case !l.hasAnswered, l.appliesKeys && !l.group.includes(d):
		return unusable
	case l.isSilent:
		return silent
	case !l.appliesKeys:
		return plain
	case !d.IsReady:
		return notReady
	case d.IsLeader:
		return leading
	}
	return ready
}

// includes reports whether a server is known to belong to the connection's group. It requires g.mu.
func (g *group) includes(d *grpcwire.Description) bool {
	return d.Life != "" && d.Group == g.name && d.Life == g.life
}

// Build implements balancer.ProducerBuilder. It probes the connection until gRPC calls the returned function.
func (l *link) Build(conn any) (balancer.Producer, func()) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		for pause := time.Duration(0); retries.Sleep(ctx, pause); {
			pause = l.probe(ctx, conn.(grpc.ClientConnInterface))
		}
	}()
	return l, cancel
}

// probe asks the server to describe itself, and returns the time until the next probe.
func (l *link) probe(ctx context.Context, conn grpc.ClientConnInterface) (pause time.Duration) {
	g, hasEnded := l.group, false
	defer time.AfterFunc(silentAfter, func() { g.update(func() { l.isSilent = !hasEnded || l.isSilent }) }).Stop()
	d, isVerified, err := describe(ctx, conn)
	pause = probePause
	g.update(func() {
		hasEnded = true
		if l.isDropped {
			return
		}
		l.hasAnswered, l.isSilent, l.problem = true, false, nil
		if err != nil {
			l.description.IsReady = false
			l.problem = fmt.Errorf("%s has failed: %w", grpcwire.DescribeMethod, err)
			return
		}
		if d.Life != "" && (g.life == "" || (g.life == grpcwire.NoLife && d.Group == g.name)) {
			g.name, g.life = d.Group, d.Life
		}
		l.appliesKeys, l.description, l.clockOffset = true, d, d.Now.Sub(time.Now().Round(0))
		// Whoever can forge a list could name a host for which they have a certificate. And only a client that has verified
		// this server is known to verify the listed ones.
		if !isVerified {
			l.description.Members = nil
		}
		switch {
		case d.Group == "":
			l.problem, pause = errors.New("the server has no member, because it has not called Attach yet, or is stopping"), shortProbePause
		case d.Life == "":
			l.problem, pause = errors.New("the member has not joined a group yet, or its group has had no leader yet"), shortProbePause
		case !g.includes(&d):
			l.problem = fmt.Errorf("the server belongs to group %q with life ID %s, but this connection has found %q with life ID %s first; "+
				"if the group was created again, make a new connection, and otherwise correct the addresses", d.Group, d.Life, g.name, g.life)
		case d.Trouble != "":
			l.problem, pause = errors.New(d.Trouble), shortProbePause
		case !d.IsReady:
			pause = shortProbePause
		case len(l.description.Members) > 0:
			g.learn()
		}
	})
	return pause
}

// describe also reports whether TLS has verified the server's certificate and name.
func describe(ctx context.Context, conn grpc.ClientConnInterface) (d grpcwire.Description, isVerified bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// On a SubConn, only a stream reveals the peer.
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{}, grpcwire.DescribeMethod)
	if err != nil {
		return d, false, err
	}
	var reply wrapperspb.BytesValue
	if err := errors.Join(stream.SendMsg(new(emptypb.Empty)), stream.RecvMsg(&reply)); err != nil {
		return d, false, err
	}
	if server, ok := peer.FromContext(stream.Context()); ok {
		info, _ := server.AuthInfo.(credentials.TLSInfo)
		isVerified = len(info.State.VerifiedChains) > 0
	}
	err = json.Unmarshal(reply.Value, &d)
	return d, isVerified, err
}

// learn connects to the members that any ready server lists. It requires g.mu.
func (g *group) learn() {
	var learned []string
	for _, l := range g.links {
		for _, addr := range l.description.Members {
			if l.rank() >= ready && len(learned) < maxLearned && !slices.Contains(learned, addr) && address.CheckTCP(addr) == nil {
				learned = append(learned, addr)
			}
		}
	}
	if len(learned) > 0 {
		g.setAddresses(learned)
	}
}
