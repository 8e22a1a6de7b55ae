package careless

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/transport"
)

// This file has the columns of package service. Their clients and their operator use HTTP.

const password = "a password of some length"

// httpAddr stands for the default, because the loopback interfaces of all machines are one here.
func (m *machine) httpAddr() string {
	return fmt.Sprintf("127.1.%d.%s:8080", m.number, strings.TrimPrefix(string(m.id), "n"))
}

// openServicePort replaces the sockets of package service. No service here has TLS or asks for plain text, and only a lone one
// is on loopback. So none may open a port for other members.
func (w *world) openServicePort(_, addr string) (net.Listener, error) {
	if !strings.HasSuffix(addr, ":8080") {
		w.Raise(leaked, "a service opens %s to whoever wants to be a member", addr)
		return nil, errors.New("the table allows no such port")
	}
	return localListener{w.net.Listen(addr)}, nil
}

// localListener lets all clients come from loopback, as those of a tunnel or a TCP forwarder do.
type localListener struct{ net.Listener }

func (l localListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return localConn{conn}, err
}

type localConn struct{ net.Conn }

func (localConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 50000} }

// httpLink has no idle connections, so that net/http repeats no request by itself.
func (w *world) httpLink() http.RoundTripper {
	return &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return w.net.Dialer("client")(ctx, addr)
	}}
}

type serviceProgram struct {
	typedCalls
	machine *machine
	// password is the one that the operator sends.
	password string
	// cluster is nil unless the program runs one, and has registered its routes.
	cluster atomic.Pointer[cluster.Cluster]
	end     context.CancelFunc
	// ended is closed when Run has returned failure.
	ended   chan struct{}
	failure error
}

func startService(m *machine, link transport.Transport, why occasion) (program, error) {
	app := newBooksApp(m.deployment)
	return runService(m, link, why, func(ctx context.Context, c *service.Config, _ *serviceProgram) error {
		return service.Run(ctx, c, app.App, func(n *node.Node, mux *http.ServeMux) { addRoutes(mux, memberBooks{app, n}) })
	})
}

func startClusterService(m *machine, link transport.Transport, why occasion) (program, error) {
	app := newBooksApp(m.deployment)
	return runService(m, link, why, func(ctx context.Context, c *service.Config, p *serviceProgram) error {
		return service.RunCluster(ctx, c, app.App, func(c *cluster.Cluster, mux *http.ServeMux) {
			p.cluster.Store(c)
			addRoutes(mux, clusterBooks{app, c})
		})
	})
}

type memberBooks struct {
	app  booksApp
	node *node.Node
}

func (b memberBooks) place(ctx context.Context, o order) error {
	_, err := b.app.apply.Do(ctx, b.node, o)
	return err
}

func (b memberBooks) look(ctx context.Context) (view, error) {
	return b.app.view.Do(ctx, b.node, struct{}{})
}

// addRoutes registers routes that pass no idempotency key.
func addRoutes(mux *http.ServeMux, b bookkeeper) {
	mux.HandleFunc("POST /orders", func(w http.ResponseWriter, r *http.Request) {
		var o order
		err := json.NewDecoder(r.Body).Decode(&o)
		if err == nil {
			err = b.place(r.Context(), o)
		}
		service.Reply(w, struct{}{}, err)
	})
	mux.HandleFunc("GET /books", func(w http.ResponseWriter, r *http.Request) {
		v, err := b.look(r.Context())
		service.Reply(w, v, err)
	})
}

// runService passes only the settings without which the service would refuse to start. Without a link, it opens its own port.
func runService(
	m *machine, link transport.Transport, why occasion, run func(context.Context, *service.Config, *serviceProgram) error,
) (program, error) {
	p := &serviceProgram{machine: m, ended: make(chan struct{})}
	p.typedCalls = typedCalls{p}
	args := []string{"--dir", m.dir, "--http", m.httpAddr()}
	if why != alone {
		args = append(args, "--id", string(m.id), "--addr", m.addr, "--seeds", strings.Join(m.seeds(), ","))
		if host, _, _ := net.SplitHostPort(m.addr); !address.IsLoopback(host) || why == founding {
			p.password = password
		}
	}
	flags := flag.NewFlagSet(clusterName, flag.ContinueOnError)
	c := service.Flags(flags, service.Config{Name: clusterName, Password: p.password, Node: node.Options{Transport: link, Logger: m.logger}})
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	var ctx context.Context
	ctx, p.end = context.WithCancel(context.Background())
	go func() {
		defer close(p.ended)
		p.failure = run(ctx, c, p)
	}()
	select {
	case <-p.ended:
		return nil, p.failure
	case <-time.After(time.Millisecond):
		return p, nil
	}
}

// request returns the body of the response, and an error unless the status is 200.
func (p *serviceProgram) request(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	select {
	case <-p.ended:
		return nil, fmt.Errorf("the service has ended: %w", p.failure)
	default:
	}
	r, err := http.NewRequestWithContext(ctx, method, "http://"+p.machine.httpAddr()+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if p.password != "" && strings.HasPrefix(path, "/raft/") {
		r.SetBasicAuth("operator", p.password)
	}
	response, err := p.machine.httpLink().RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, text)
	}
	return text, err
}

func (p *serviceProgram) place(ctx context.Context, o order) error {
	body, err := json.Marshal(o)
	if err == nil {
		_, err = p.request(ctx, http.MethodPost, "/orders", body)
	}
	return err
}

func (p *serviceProgram) look(ctx context.Context) (v view, err error) {
	text, err := p.request(ctx, http.MethodGet, "/books", nil)
	if err == nil {
		err = json.Unmarshal(text, &v)
	}
	return v, err
}

// operate sends the operator's request, whose path depends on whether the service is a cluster.
func (p *serviceProgram) operate(ctx context.Context, ofGroup, ofCluster string) ([]byte, error) {
	if p.machine.column.is(manyGroups) {
		return p.request(ctx, http.MethodPost, "/raft"+ofCluster, nil)
	}
	return p.request(ctx, http.MethodPost, "/raft"+ofGroup, nil)
}

func (p *serviceProgram) found(ctx context.Context) error {
	_, err := p.operate(ctx, "/bootstrap", "/directory/bootstrap")
	return err
}

func (p *serviceProgram) backup(ctx context.Context) ([]byte, error) {
	return p.operate(ctx, "/backup?timeout=9s", "/backup?timeout=9s&group="+replicaGroup(p.cluster.Load()))
}

func (p *serviceProgram) remove(ctx context.Context, id raft.PeerID) error {
	_, err := p.operate(ctx, "/members?remove="+string(id), "/cluster/drain?id="+string(id))
	return err
}

func (p *serviceProgram) health(ctx context.Context) string {
	path := "/raft/status"
	if p.machine.column.is(manyGroups) {
		path = "/raft/cluster"
	}
	text, err := p.request(ctx, http.MethodGet, path, nil)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func (p *serviceProgram) stop(ctx context.Context) error {
	p.end()
	select {
	case <-p.ended:
		return p.failure
	case <-ctx.Done():
		return ctx.Err()
	}
}
