package service

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/url"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/badsetting"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/sockets"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/internal/routecalls"
	"github.com/jraft-go/jraft/node"
)

const (
	adminPath = "/raft"
	// nameHeader is the HTTP header that gives the service's name to the admin web page.
	nameHeader = "Raft-Service"

	headerTime = 10 * time.Second
	// idleTime exceeds the idle timeout of load balancers, so that they close a connection before the server does.
	idleTime = 11 * time.Minute
	// finishTime is how long shutdown waits for open requests, in addition to Config.RequestTimeout.
	finishTime = 5 * time.Second
	stopTime   = 10 * time.Second // time to transfer leadership and close the stores
)

var (
	errStarting = errors.New("the member does not run yet")
	// errNoRoutesYet goes to any client, so it names no address, unlike the status.
	errNoRoutesYet = fmt.Errorf("%w; if that lasts, see its log: a new group needs raftctl bootstrap, and an old member its volume", errStarting)
	errDraining    = errors.New("the process is shutting down")
	errWitness     = errors.New("this member is a witness, which has no state and serves no clients")
)

// Backend is what a [Server] serves, such as a *node.Node or a *node.Host.
type Backend interface {
	// Done is closed when the backend has stopped or failed.
	Done() <-chan struct{}
	// Err returns why the backend has failed, or nil.
	Err() error
	// Stop hands leadership over, and ends the backend.
	Stop(context.Context) error
}

// Server is the HTTP side of a process: the probes and the admin routes below /raft/, and the
// program's routes beside them. [Run] has one. A program with its own main calls
// [Config.ListenHTTP] first, then starts its member or Host, and then calls [Server.HandleAdmin]
// and [Server.Serve].
//
// A Server applies all writes with one Idempotency-Key once, and gives each the first result. To that end, it gives that key to
// each command that has the request's context and no key of its own; see [Key] and [Idempotent]. Such commands go to their
// group one at a time, even if the route sends them side by side, with [node.Node.SubmitWait] or with [node.Session.Submit]. Once a
// command of SubmitWait has failed for a passing cause, the later ones fail too, so that a retry can complete the request. The route
// may repeat the failed commands in their order. To send new ones afterwards, it must repeat them with Apply. A retry with other
// commands, or with another Authorization, Cookie or X-Api-Key, fails with raft.ErrKeyReused.
type Server struct {
	config   Config
	url      url.URL // base URL of the admin routes
	http     *http.Server
	listener net.Listener

	guard func() guard // authorizes requests below /raft/

	admin, routes atomic.Pointer[http.Handler] // nil until they are set
	metrics       atomic.Pointer[http.Handler] // nil without Config.Metrics
	draining      atomic.Bool
	readiness     readiness
	attempts      attempts
	identity      identity
	// streams is canceled at shutdown, to end streaming responses.
	streams    context.Context
	endStreams context.CancelFunc

	// ownLogGuard is config.logGuard, unless that belongs to Run, which logs on after Close. Then it is nil.
	ownLogGuard *logs.Guard

	ended chan struct{} // closed when the server accepts no more connections
	// cause is the error with which the HTTP server stopped. It is set before s.ended is closed.
	cause error
}

// ListenHTTP opens the HTTP port, and answers probes from that moment on: /raft/healthz with 200,
// and /raft/readyz, like every other route, with 503. [Server.Serve] or [Server.Close] ends it.
//
// Beyond loopback it refuses to start without a password, or without TLS unless PlainHTTP is set.
func (c *Config) ListenHTTP() (_ *Server, err error) {
	if err := errors.Join(c.check(), c.checkHTTP()); err != nil {
		return nil, badsetting.Mark(err)
	}
	s := &Server{config: *c, ended: make(chan struct{})}
	if c.logGuard == nil {
		s.ownLogGuard = new(logs.Guard)
		s.config.logGuard = s.ownLogGuard
	}
	s.streams, s.endStreams = context.WithCancel(context.Background())
	s.url = url.URL{Scheme: "http", Path: adminPath}
	s.http = &http.Server{
		Handler: s.handler(), ConnContext: withConn,
		ReadHeaderTimeout: headerTime, ReadTimeout: c.RequestTimeout, IdleTimeout: idleTime,
		ErrorLog: slog.NewLogLogger(logs.Lasting(s.config.log()).Handler(), slog.LevelInfo),
	}
	// Clients of gRPC need HTTP/2 also without TLS.
	s.http.Protocols = new(http.Protocols)
	s.http.Protocols.SetHTTP1(true)
	s.http.Protocols.SetUnencryptedHTTP2(true)
	serve := s.http.Serve
	if c.TLS != "" && !c.PlainHTTP {
		certificate, key, authorities := c.tlsFiles()
		current, err := mesh.WatchCertificate("service", s.config.log(), c.httpHost(),
			certificate, key, authorities)
		if err != nil {
			return nil, err
		}
		s.url.Scheme, s.http.TLSConfig = "https", &tls.Config{GetCertificate: current}
		s.http.Protocols = nil
		serve = func(l net.Listener) error { return s.http.ServeTLS(l, "", "") }
	}
	if s.listener, err = sockets.Listen("tcp", c.httpAddr()); err != nil {
		return nil, fmt.Errorf("service: --http: %w", err)
	}
	_, port, _ := net.SplitHostPort(s.listener.Addr().String())
	s.url.Host = net.JoinHostPort(c.httpHost(), port)
	s.guard = sync.OnceValue(s.newGuard)
	s.handleMetrics(nil)
	go func() {
		defer close(s.ended)
		s.cause = serve(s.listener)
	}()
	return s, nil
}

// httpHost returns the host at which clients reach the HTTP port.
func (c *Config) httpHost() string {
	host, _, _ := net.SplitHostPort(c.httpAddr())
	if isUnspecified(host) {
		host, _, _ = net.SplitHostPort(c.addr())
	}
	return host
}

// AdminURL returns the URL of the admin routes, such as https://10.0.0.1:8080/raft. It is the
// address for raftctl, and the value for the label [admin.URLLabel].
func (s *Server) AdminURL() string { return s.url.String() }

// HandleAdmin mounts the admin handler that f creates at /raft/. f must pass the options that it receives to the
// handler. They check the password, and make /raft/readyz fail unless the program's routes are being served:
//
//	server.HandleAdmin(func(opts ...admin.Option) http.Handler { return admin.Handler(n, opts...) })
func (s *Server) HandleAdmin(f func(...admin.Option) http.Handler) {
	opts := []admin.Option{
		admin.WithAuthorize(s.guard().authorize), admin.WithReady(s.ready),
		bridge.WithReadinessReceiver[admin.Option](func(check bridge.ReadinessCheck) { s.readiness.check.Store(&check) }),
	}
	if s.guard().local {
		opts = append(opts, admin.WithHosts())
	}
	s.admin.Store(new(http.StripPrefix(adminPath, f(opts...))))
}

func (s *Server) ready() error {
	switch {
	case s.routes.Load() == nil:
		return errStarting
	case s.draining.Load():
		return errDraining
	}
	return nil
}

func (s *Server) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc(adminPath+"/", s.serveAdmin)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		s.serveRoutes(w.(*response), r)
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !s.identity.admits(w, r) {
			return
		}
		s.closeIfUnready(w.Header())
		if s.readiness.isBehind() {
			w.Header().Set(behindHeader, "true")
		}
		if r.ProtoMajor > 1 {
			growStack()
		}
		paced := newResponse(w, s)
		paced.keyed = isWriteWithKey(r)
		mux.ServeHTTP(paced, r)
		paced.finish()
	})
}

// growStack grows the goroutine's stack enough for a command or a query. In HTTP/2 each request has a new goroutine,
// and its stack is far cheaper to copy now than when it is full of frames.
//
//go:noinline
func growStack() {
	var frame [8 << 10]byte
	runtime.KeepAlive(&frame)
}

func (s *Server) serveAdmin(w http.ResponseWriter, r *http.Request) {
	switch h, metrics := s.admin.Load(), s.metrics.Load(); {
	case metrics != nil && r.URL.Path == metricsPath:
		(*metrics).ServeHTTP(w, r)
	case r.URL.Path == adminPath+"/readyz" && r.Header.Get(runningHeader) != "":
		s.confirmAttempt(w, r.Header.Get(runningHeader))
	// Reject a retried write. The admin routes ignore idempotency keys, so they could apply it twice.
	case isRetry(r):
		fail(w, callerr.ErrKeyIgnored)
	case h != nil:
		w.Header().Set(nameHeader, url.PathEscape(s.config.Name))
		serveOrReset(*h, w, r)
	case r.URL.Path == adminPath+"/healthz":
		Reply(w, map[string]bool{"ok": true}, nil)
	default:
		fail(w, errStarting)
	}
}

func (s *Server) serveRoutes(w *response, r *http.Request) {
	if s.config.Node.Witness {
		// A witness serves no clients. Close the connection, so that a TCP load balancer can send the retry to another
		// member.
		w.Header().Set("Connection", "close")
		fail(w, errWitness)
		return
	}
	h := s.routes.Load()
	if h == nil {
		fail(w, errNoRoutesYet)
		return
	}
	ends := &streamEnds{request: r.Context(), server: s.streams, readiness: &s.readiness, response: w,
		wasEncoded: r.Header.Get("Content-Encoding") != ""}
	ctx, cancel := s.config.requestContext(context.WithValue(r.Context(), streamKey{}, ends))
	defer cancel()
	w.route.Client = clientOf(r)
	defer w.route.NoteReturn()
	r = r.WithContext(routecalls.WithRequest(ctx, &w.route))
	w.request = r
	if r.ContentLength != 0 {
		w.body = &requestBody{ReadCloser: r.Body, announced: r.ContentLength, limit: s.config.bodyLimit(),
			request: r, cancel: cancel}
		ends.body = w.body
		// Wrapping the body in a MaxBytesReader disables the built-in size limit of Request.ParseForm, whose error
		// can't be matched. w.body enforces the real limit.
		r.Body = http.MaxBytesReader(nil, w.body, math.MaxInt64)
	}
	serveCopy(*h, w, r)
}

func (c *Config) requestContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.RequestTimeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, c.RequestTimeout)
}

// Serve serves the program's routes until ctx ends, and then shuts down gracefully, in the order
// in which no request fails:
//
//  1. For the time of [Config].Drain, /raft/readyz fails and each response closes its connection.
//  2. The server accepts no more requests, ends each [StreamContext], and finishes the open
//     requests. It cuts off those that take five seconds longer than [Config].RequestTimeout.
//  3. The backend hands leadership over, and stops.
//
// If the backend or the listener fails first, Serve skips the first step, and returns the cause.
// After a graceful shutdown it returns nil. Call it once.
//
// Whenever /raft/readyz has failed for a few seconds, the server closes each connection after its response, and ends
// the streams of [Events]. So the clients of a load balancer leave a member that is cut off. A cluster's process does
// not do so if it is unready only because single groups miss it.
func (s *Server) Serve(ctx context.Context, b Backend, routes http.Handler) error {
	return s.serve(ctx, b, routes, func() error { return stop(b.Stop) })
}

// serve implements Serve, and calls stop as its last step.
func (s *Server) serve(
	ctx context.Context, b Backend, routes http.Handler, stop func() error,
) (err error) {
	s.handleMetrics(b)
	s.identity.set(b, s.config.cluster())
	if n, ok := b.(*node.Node); ok {
		routes = s.withLeaderHint(n, routes)
	}
	if process, ok := b.(clusterhealth.Holder); ok {
		routes = withGroupHints(clusterhealth.Unwrap(process).Host().ID(), routes)
	}
	if s.config.ListMembers {
		routes = s.withMemberList(b, routes)
	}
	s.routes.Store(new(s.attempts.track(routes)))
	watching, endWatching := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	if !s.config.Node.Witness {
		watcher.Go(func() { s.watchReadiness(watching, b) })
	}
	err = s.await(ctx, b)
	endWatching()
	if err == nil {
		s.config.log().Info("service: shutting down", "drain", s.config.Drain)
		s.draining.Store(true)
		drain, cancel := context.WithTimeout(context.Background(), s.config.Drain)
		defer cancel()
		err = s.await(drain, b)
	}

	s.endStreams()
	finish, cancel := context.WithTimeout(context.Background(), s.config.finishTimeout())
	defer cancel()
	if late := s.http.Shutdown(finish); late != nil {
		s.config.log().Warn("service: aborting the requests that are still open", "error", late)
	}
	// Close the remaining connections. Ignore the error, because Shutdown has already closed the listener.
	_ = s.Close()
	return errors.Join(err, stop())
}

// finishTimeout returns how long a shutdown waits for the open requests. The cap keeps sums from overflowing.
func (c *Config) finishTimeout() time.Duration { return min(c.RequestTimeout, never) + finishTime }

// await returns nil when ctx ends, or the cause if the backend or the HTTP server stops first.
func (s *Server) await(ctx context.Context, b Backend) error {
	select {
	case <-ctx.Done():
		return nil
	case <-b.Done():
		return b.Err()
	case <-s.ended:
		return fmt.Errorf("service: the HTTP server has ended: %w", s.cause)
	}
}

func stop(f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTime)
	defer cancel()
	return f(ctx)
}

// Close closes the port and all connections at once. It may be called more than once, and after
// [Server.Serve].
func (s *Server) Close() error {
	err := s.http.Close()
	<-s.ended
	_ = s.listener.Close() // ServeTLS leaves it open if it fails before it serves
	s.ownLogGuard.Close(context.Background())
	return err
}
