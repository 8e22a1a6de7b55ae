package sofajraft

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// maxMessageBytes keeps messages below 4 MiB, the most that sofa-jraft accepts. The limit is applied before a message
// is translated. That is safe, because entries never grow when they are converted to sofa-jraft's encoding.
const maxMessageBytes = 4<<20 - 4096

// Options configure [Listen].
type Options struct {
	// Dir is where snapshots are staged on their way from and to members of sofa-jraft. It needs space for two
	// snapshots, and must not be the data directory of a member. The snapshots are deleted about a minute after the last
	// transfer, and when their member stops. Required.
	Dir string
	// ElectionTimeout is the election timeout of the members in this process. It must not be shorter than
	// electionTimeoutMs of the Java members, whose lease reads rely on it. Set the same value in node.Options. The
	// default is 1s.
	ElectionTimeout time.Duration
	// Bind is the address to listen on, if it differs from the address at which other members reach this process.
	Bind string
	// Logger is used to report Raft messages that can't be translated, and snapshots that can't be sent.
	// https://github.com/jraft-go/jraft/blob/main/docs/migrate/FROM_SOFA_JRAFT.md#migrate-a-running-group explains these log lines. The default is [slog.Default].
	Logger *slog.Logger
}

// Transport is a [transport.Transport] that speaks the protocol of sofa-jraft. It may serve several
// groups.
type Transport struct {
	transport.Registry
	guard  *logs.Guard
	o      Options
	addr   string
	id     raft.PeerID
	server *grpc.Server
	links  links
	// wg tracks the transport's background goroutines.
	wg sync.WaitGroup

	mu     sync.Mutex
	groups map[raft.GroupID]*group
}

// Listen returns a transport that serves at addr, host:port. Members of sofa-jraft must reach this process at that
// address, because they identify a member by its address.
func Listen(addr string, o Options) (*Transport, error) {
	id, err := wire.MemberID(addr)
	if err != nil {
		return nil, fmt.Errorf("sofajraft: %w", err)
	}
	if o.Dir == "" {
		return nil, errors.New("sofajraft: Options.Dir is empty, need a directory for snapshots")
	}
	if o.ElectionTimeout == 0 {
		o.ElectionTimeout = time.Second
	}
	if o.Logger == nil {
		o.Logger = logs.Default()
	}
	if o.Bind == "" {
		o.Bind = addr
	}
	listener, err := net.Listen("tcp", o.Bind)
	if err != nil {
		return nil, fmt.Errorf("sofajraft: %w", err)
	}
	var guard *logs.Guard
	o.Logger, guard = logs.Guarded(o.Logger)
	t := &Transport{guard: guard, o: o, addr: addr, id: id, groups: map[raft.GroupID]*group{}}
	t.links.start(t)
	t.server = grpc.NewServer(
		grpc.ForceServerCodec(rawCodec{}), grpc.UnknownServiceHandler(t.serve),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: time.Second, PermitWithoutStream: true,
		}),
	)
	t.wg.Go(func() { _ = t.server.Serve(listener) }) // Serve returns when Close stops the server
	return t, nil
}

// ID returns the id that a member on this transport must have in node.Options. It is derived from the address.
func (t *Transport) ID() raft.PeerID { return t.id }

// Library implements [transport.Foreign].
func (t *Transport) Library() string { return "sofa-jraft" }

// CheckPeer implements [transport.Foreign].
func (t *Transport) CheckPeer(p raft.Peer) error {
	_, err := wire.FormatPeer(p)
	return err
}

// Addr implements [transport.Transport].
func (t *Transport) Addr() string { return t.addr }

// MaxMessageBytes implements [transport.Transport].
func (t *Transport) MaxMessageBytes() int { return maxMessageBytes }

// Register implements [transport.Transport].
func (t *Transport) Register(m transport.Member, h transport.Handler) error {
	g, err := newGroup(t, m)
	if err != nil {
		return fmt.Errorf("sofajraft: %w", err)
	}
	if err := t.Registry.Register(m, h); err != nil {
		return errors.Join(err, g.close())
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.groups[m.Group] = g
	return nil
}

// Unregister implements [transport.Transport].
func (t *Transport) Unregister(id raft.GroupID) {
	t.mu.Lock()
	g := t.groups[id]
	delete(t.groups, id)
	t.mu.Unlock()
	t.Registry.Unregister(id)
	if g == nil {
		return
	}
	if err := g.close(); err != nil {
		t.o.Logger.Warn("sofajraft: closing the directory for snapshots failed", "error", err)
	}
}

// group returns the group with that id, or nil if none of its members is registered.
func (t *Transport) group(id raft.GroupID) *group {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.groups[id]
}

// Send implements [transport.Transport].
func (t *Transport) Send(addr string, msgs []raft.Message) {
	for i := range msgs {
		if g := t.group(msgs[i].Group); g != nil {
			g.send(addr, &msgs[i])
		}
	}
}

// Close implements [transport.Transport].
func (t *Transport) Close() error {
	t.mu.Lock()
	var ids []raft.GroupID
	for id := range t.groups {
		ids = append(ids, id)
	}
	t.mu.Unlock()
	t.server.Stop()
	for _, id := range ids {
		t.Unregister(id)
	}
	t.Registry.Close()
	t.links.close()
	t.wg.Wait()
	t.guard.Close(context.Background())
	return nil
}
