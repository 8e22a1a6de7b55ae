package grpcservice_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"maps"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/jraft-go/jraft/client/grpcclient"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/service/grpcservice"
	"github.com/jraft-go/jraft/transport/pki"
)

func init() { logtest.SilenceDefault() }

// tally counts how often each name was applied. A command is a google.protobuf.Struct with the field "name".
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

func (m *tally) Apply(e raft.Entry) any {
	var command structpb.Struct
	if err := proto.Unmarshal(e.Data, &command); err != nil {
		return errors.New("the command is malformed")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	name := command.Fields["name"].GetStringValue()
	m.counts[name]++
	return name
}

func (m *tally) Snapshot() (fsm.Saver, error) {
	text, err := json.Marshal(m.all())
	return fsm.Bytes(text), err
}

func (m *tally) Restore(r fsm.SnapshotReader) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.counts)
	return json.NewDecoder(r).Decode(&m.counts)
}

func (m *tally) all() map[string]int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.counts)
}

// command returns a command with other fields beside its name. With any such field, its bytes vary.
func command(name string, others ...string) []byte {
	fields := map[string]*structpb.Value{"name": structpb.NewStringValue(name)}
	for _, other := range others {
		fields[other] = structpb.NewNullValue()
	}
	text, _ := proto.Marshal(&structpb.Struct{Fields: fields}) // strings can always be encoded
	return text
}

// handler is a method of the service test.Tally.
type handler func(ctx context.Context, n *node.Node, request *wrapperspb.StringValue) (string, error)

func apply(ctx context.Context, n *node.Node, cmd []byte) (string, error) {
	result, err := n.Apply(ctx, cmd)
	name, _ := result.Value.(string)
	return name, err
}

var handlers = map[string]handler{
	"One": func(ctx context.Context, n *node.Node, r *wrapperspb.StringValue) (string, error) {
		return apply(ctx, n, command(r.Value))
	},
	"Two": func(ctx context.Context, n *node.Node, r *wrapperspb.StringValue) (string, error) {
		if _, err := apply(ctx, n, command(r.Value+"/first")); err != nil {
			return "", err
		}
		return apply(ctx, n, command(r.Value))
	},
	"Map": func(ctx context.Context, n *node.Node, r *wrapperspb.StringValue) (string, error) {
		if err := grpcservice.ByRequest(ctx, r); err != nil {
			return "", err
		}
		return apply(ctx, n, command(r.Value, "a", "b", "c", "d", "e", "f", "g"))
	},
}

func call(ctx context.Context, conn *grpc.ClientConn, method, name string, opts ...grpc.CallOption) (string, error) {
	var reply wrapperspb.StringValue
	err := conn.Invoke(ctx, "/test.Tally/"+method, wrapperspb.String(name), &reply, opts...)
	return reply.Value, err
}

var ids = []raft.PeerID{"n1", "n2", "n3"}

func addrOf(id raft.PeerID) string { return string(id) + ".test:9000" }

// world is a group whose members serve gRPC with mutual TLS, in virtual time.
type world struct {
	t         *testing.T
	group     *rafttest.Group
	dir       string
	authority *pki.Authority
	handlers  map[string]handler
	// intercept runs around each unary call, before package grpcservice. It may be nil.
	intercept func(ctx context.Context, p *process, method string, next func() error) error

	mu        sync.Mutex
	processes map[string]*process
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, dir: t.TempDir(), handlers: maps.Clone(handlers), processes: map[string]*process{}}
	w.group = rafttest.New(t, len(ids), func() fsm.StateMachine { return &tally{counts: map[string]int{}} },
		rafttest.WithOptions(func(o *node.Options) { o.Labels = map[string]string{grpcservice.AddrLabel: addrOf(o.ID)} }))
	var err error
	w.authority, err = pki.CreateAuthority(filepath.Join(w.dir, "authority.pem"))
	require.NoError(t, err)
	t.Cleanup(func() {
		for _, p := range w.processes {
			p.stop()
		}
	})
	return w
}

// tlsOf returns the configuration with a certificate for the host of that ID.
func (w *world) tlsOf(id raft.PeerID) *tls.Config {
	dir := w.t.TempDir()
	_, err := w.authority.Issue(dir, pki.Names{IDs: []raft.PeerID{id}, Hosts: []string{addrOf(id)}}, 0)
	require.NoError(w.t, err)
	config, err := pki.MutualTLS(dir, filepath.Join(dir, "ca.crt"))
	require.NoError(w.t, err)
	// The histories spend most of their time in handshakes.
	config.CurvePreferences = []tls.CurveID{tls.CurveP256}
	own, err := config.GetCertificate(nil)
	require.NoError(w.t, err)
	config.Certificates, config.GetCertificate, config.GetClientCertificate = []tls.Certificate{*own}, nil, nil
	return config
}

// process is a member's gRPC server.
type process struct {
	id       raft.PeerID
	server   *grpc.Server
	listener *bufconn.Listener
	// service is nil if the program does not use package grpcservice.
	service *grpcservice.Server

	mu    sync.Mutex
	conns []net.Conn
	// thawsAt is when the process goes on after a freeze.
	thawsAt time.Time
}

func (w *world) serveAll() {
	for _, id := range ids {
		w.serve(id, true, w.tlsOf(id))
	}
}

// serve replaces a member's server.
func (w *world) serve(id raft.PeerID, appliesKeys bool, config *tls.Config) *process {
	return w.serveNode(id, w.group.Node(id), appliesKeys, config)
}

// serveNode is like serve, for any node.
func (w *world) serveNode(id raft.PeerID, n *node.Node, appliesKeys bool, config *tls.Config) *process {
	p := &process{id: id, listener: bufconn.Listen(1 << 20)}
	opts := []grpc.ServerOption{grpc.Creds(credentials.NewTLS(config)), grpc.ChainUnaryInterceptor(
		func(ctx context.Context, request any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (reply any, err error) {
			if w.intercept == nil {
				return next(ctx, request)
			}
			err = w.intercept(ctx, p, info.FullMethod, func() (err error) {
				reply, err = next(ctx, request)
				return err
			})
			return reply, err
		})}
	if appliesKeys {
		p.service = grpcservice.NewServer(opts...)
		p.service.Attach(n)
		p.server = p.service.Server
	} else {
		p.server = grpc.NewServer(opts...)
	}
	description := &grpc.ServiceDesc{ServiceName: "test.Tally", Streams: []grpc.StreamDesc{{StreamName: "Watch", ServerStreams: true,
		Handler: func(_ any, stream grpc.ServerStream) error {
			err := stream.SendMsg(wrapperspb.String(string(id)))
			<-stream.Context().Done()
			return err
		}}}}
	for name, h := range w.handlers {
		run := func(ctx context.Context, request any) (any, error) {
			reply, err := h(ctx, n, request.(*wrapperspb.StringValue))
			if err != nil && !appliesKeys {
				err = status.Error(codes.Unavailable, err.Error()) // a careless program
			}
			return wrapperspb.String(reply), err
		}
		description.Methods = append(description.Methods, grpc.MethodDesc{MethodName: name,
			Handler: func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
				request := new(wrapperspb.StringValue)
				if err := decode(request); err != nil {
					return nil, err
				}
				return intercept(ctx, request, &grpc.UnaryServerInfo{FullMethod: "/test.Tally/" + name}, run)
			}})
	}
	p.server.RegisterService(description, nil)
	if old := w.process(addrOf(id)); old != nil {
		old.stop()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.processes[addrOf(id)] = p
	go p.server.Serve(p)
	return p
}

func (w *world) process(addr string) *process {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.processes[addr]
}

// dialOptions returns the options with which a client reaches the world's servers.
func (w *world) dialOptions(config *tls.Config) []grpc.DialOption {
	return []grpc.DialOption{grpc.WithTransportCredentials(credentials.NewTLS(config)),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			p := w.process(addr)
			if p == nil {
				return nil, errors.New("connection refused")
			}
			conn, err := p.listener.DialContext(ctx)
			return p.wrap(conn, err)
		})}
}

// dial returns a client that knows only one member.
func (w *world) dial(id raft.PeerID, config *tls.Config, opts ...grpc.DialOption) *grpc.ClientConn {
	conn, err := grpcclient.New([]string{addrOf(id)}, append(w.dialOptions(config), opts...)...)
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// counts returns the state after all commands that were sent so far.
func (w *world) counts() map[string]int {
	w.group.Apply(command("last"))
	w.group.SameState()
	return w.group.Machine(w.group.Leader()).(*tally).all()
}

func (p *process) Accept() (net.Conn, error) { return p.wrap(p.listener.Accept()) }
func (p *process) Close() error              { return p.listener.Close() }
func (p *process) Addr() net.Addr            { return p.listener.Addr() }

func (p *process) wrap(conn net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	closed, cancel := context.WithCancel(context.Background())
	conn = &freezingConn{conn, p, closed, cancel}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = append(p.conns, conn)
	return conn, nil
}

// cut breaks all connections.
func (p *process) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.conns {
		_ = conn.Close()
	}
	p.conns = nil
}

func (p *process) stop() {
	_ = p.listener.Close()
	p.cut()
	p.server.Stop()
}

// freeze holds up the bytes in both directions.
func (p *process) freeze(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.thawsAt = time.Now().Add(d)
}

// freezingConn delivers bytes after a millisecond, and none while its process is frozen.
type freezingConn struct {
	net.Conn
	process *process
	closed  context.Context
	close   context.CancelFunc
}

func (c *freezingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.process.mu.Lock()
	delay := max(time.Until(c.process.thawsAt), time.Millisecond)
	c.process.mu.Unlock()
	select {
	case <-time.After(delay):
		return n, err
	case <-c.closed.Done():
		return 0, net.ErrClosed
	}
}

func (c *freezingConn) Close() error {
	c.close()
	return c.Conn.Close()
}
