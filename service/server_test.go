package service

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/net/certs/certstest"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/transport"
)

var quiet = slog.New(slog.DiscardHandler)

// answer is a response. Its status is 0 if there was none.
type answer struct {
	status int
	body   string
	closes bool
}

// ask sends a request on a new connection, with headers "Name: value".
func ask(method, url string, headers ...string) answer {
	r, err := http.NewRequest(method, url, nil)
	if err != nil {
		return answer{body: err.Error()}
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
		if name == "Host" {
			r.Host = value
		}
	}
	var connection http.Transport
	defer connection.CloseIdleConnections()
	response, err := connection.RoundTrip(r)
	if err != nil {
		return answer{body: err.Error()}
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return answer{response.StatusCode, strings.TrimSpace(string(body)), response.Close}
}

func awaitStatus(t *testing.T, status int, url string) {
	t.Helper()
	launch.Await(t, url+" answers "+http.StatusText(status), func() error {
		if a := ask("GET", url); a.status != status {
			return errors.New(a.body)
		}
		return nil
	})
}

// listen returns a server on loopback, and its URL without a path.
func listen(t *testing.T, c Config) (*Server, string) {
	c.Name, c.HTTP, c.Node.Logger = "q", "127.0.0.1:0", quiet
	s, err := c.ListenHTTP()
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s, strings.TrimSuffix(s.AdminURL(), "/raft")
}

// mountHost gives a server the admin routes of a Host without groups.
func mountHost(t *testing.T, s *Server) *node.Host {
	host, err := node.NewHost(node.HostOptions{ID: "n1", Dir: t.TempDir(), Logger: quiet,
		Transport: transport.NewNetwork(1).Transport("n1:1")})
	require.NoError(t, err)
	t.Cleanup(func() { _ = host.Stop(context.Background()) })
	s.HandleAdmin(func(opts ...admin.Option) http.Handler { return admin.HostHandler(host, opts...) })
	return host
}

// serve runs Serve in the background.
func serve(ctx context.Context, s *Server, b Backend, h http.HandlerFunc) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ctx, b, h) }()
	return ended
}

func TestProbesAnswerFromTheFirstMoment(t *testing.T) {
	t.Parallel()
	s, url := listen(t, Config{})
	statuses := func() (list []int) {
		for _, path := range []string{"/raft/healthz", "/raft/readyz", "/raft/status", "/jobs"} {
			list = append(list, ask("GET", url+path).status)
		}
		return list
	}
	require.Equal(t, []int{200, 503, 503, 503}, statuses())
	host := mountHost(t, s)
	require.Equal(t, []int{200, 503, 200, 503}, statuses())
	ctx, stop := context.WithCancel(t.Context())
	ended := serve(ctx, s, host, http.NotFound)
	awaitStatus(t, 200, url+"/raft/readyz")
	require.Equal(t, []int{200, 200, 200, 404}, statuses())
	stop()
	require.NoError(t, <-ended)
	<-host.Done()
}

func TestThePasswordGuardsAllButTheProbes(t *testing.T) {
	t.Parallel()
	s, url := listen(t, Config{Password: "secret"})
	mountHost(t, s)
	for header, want := range map[string]int{
		"Accept: */*":                       401,
		"Authorization: Bearer ":            401,
		"Authorization: Bearer secre":       401,
		"Authorization: Other secret":       401,
		"Authorization: Basic c2VjcmV0Og==": 401, // secret:
		"Authorization: Basic bWU6c2VjcmV0": 200, // me:secret
		"Authorization: Bearer secret":      200,
		"Authorization: bearer secret":      200,
	} {
		require.Equal(t, want, ask("GET", url+"/raft/status", header).status, header)
	}
	require.Equal(t, 401, ask("POST", url+"/raft/backup").status)
	require.Equal(t, 200, ask("GET", url+"/raft/healthz").status)
}

func TestAuthorizeTakesThePlaceOfThePassword(t *testing.T) {
	t.Parallel()
	refuse := func(*http.Request) error { return errors.New("not today") }
	s, url := listen(t, Config{Password: "secret", Authorize: refuse})
	mountHost(t, s)
	require.Equal(t, 403, ask("GET", url+"/raft/status", "Authorization: Bearer secret").status)
}

func TestWithoutAPasswordOnlyThisMachineIsServed(t *testing.T) {
	t.Parallel()
	s, url := listen(t, Config{})
	mountHost(t, s)
	require.Equal(t, 200, ask("GET", url+"/raft/status").status)
	for _, header := range []string{
		"Host: other.example", "X-Forwarded-For: 192.0.2.1", "Forwarded: for=192.0.2.1",
	} {
		require.Equal(t, 403, ask("GET", url+"/raft/status", header).status, header)
	}
}

// backend is one that the test ends.
type backend struct {
	done    chan struct{}
	err     error
	stopped chan struct{}
}

func newBackend(err error) *backend {
	return &backend{make(chan struct{}), err, make(chan struct{})}
}

func (b *backend) Done() <-chan struct{}      { return b.done }
func (b *backend) Err() error                 { return b.err }
func (b *backend) Stop(context.Context) error { close(b.stopped); return nil }

func TestADrainFailsReadinessAndStillServes(t *testing.T) {
	t.Parallel()
	s, url := listen(t, Config{Drain: time.Hour})
	mountHost(t, s)
	b := newBackend(errors.New("the disk has failed"))
	ctx, stop := context.WithCancel(t.Context())
	ended := serve(ctx, s, b, func(http.ResponseWriter, *http.Request) {})
	awaitStatus(t, 200, url+"/raft/readyz")
	require.Equal(t, answer{status: 200}, ask("GET", url))

	stop()
	awaitStatus(t, 503, url+"/raft/readyz")
	require.Equal(t, answer{status: 200, closes: true}, ask("GET", url))
	require.Equal(t, 200, ask("GET", url+"/raft/healthz").status)

	close(b.done) // a failure ends the drain
	require.ErrorIs(t, <-ended, b.err)
	<-b.stopped
}

func TestTheBackendStopsAfterTheLastRequest(t *testing.T) {
	t.Parallel()
	s, url := listen(t, Config{RequestTimeout: time.Hour})
	b, begun, finish := newBackend(nil), make(chan struct{}), make(chan struct{})
	ctx, stop := context.WithCancel(t.Context())
	ended := serve(ctx, s, b, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == "POST" {
			close(begun)
			<-finish
		}
		select {
		case <-b.stopped:
			w.WriteHeader(500)
		default:
			Reply(w, "done", r.Context().Err())
		}
	})
	awaitStatus(t, 200, url)
	open := make(chan answer)
	go func() { open <- ask("POST", url) }()
	<-begun
	stop()
	<-s.ended
	close(finish)
	require.Equal(t, 200, (<-open).status)
	require.NoError(t, <-ended)
	<-b.stopped
}

func TestALostListenerEndsTheProcess(t *testing.T) {
	t.Parallel()
	s, _ := listen(t, Config{Drain: time.Hour})
	require.NoError(t, s.listener.Close())
	require.ErrorContains(t, <-serve(t.Context(), s, newBackend(nil), nil), "HTTP server has ended")
}

func TestARequestEndsAfterItsTimeout(t *testing.T) {
	t.Parallel()
	s, url := listen(t, Config{RequestTimeout: time.Millisecond})
	serve(t.Context(), s, newBackend(nil), func(w http.ResponseWriter, r *http.Request) {
		<-r.Context().Done()
		Reply(w, 0, r.Context().Err())
	})
	awaitStatus(t, 504, url)
}

// certify puts a new certificate for a member of the cluster "c" into a directory.
func certify(t *testing.T, dir string, root *certstest.Cert, id string) *certstest.Cert {
	c := certstest.Member(t, root, id)
	files := map[string]string{"tls.crt": c.PEM, "tls.key": c.KeyPEM, "ca.crt": root.PEM}
	for name, text := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return c
}

func TestHTTPSFollowsTheCertificateFiles(t *testing.T) {
	t.Parallel()
	dir, root := t.TempDir(), certstest.Authority(t, nil, 365*certstest.Day)
	_, err := (&Config{Name: "q", HTTP: "127.0.0.1:0", TLS: dir}).ListenHTTP()
	require.ErrorIs(t, err, os.ErrNotExist)

	first := certify(t, dir, root, "n1")
	s, url := listen(t, Config{TLS: dir})
	require.Equal(t, "https://"+s.url.Host, url)
	require.NotEqual(t, 200, ask("GET", "http://"+s.url.Host+"/raft/healthz").status)
	roots := x509.NewCertPool()
	roots.AddCert(root.Certificate)
	shown := func() []byte {
		c, err := tls.Dial("tcp", s.url.Host, &tls.Config{RootCAs: roots})
		require.NoError(t, err)
		defer c.Close()
		return c.ConnectionState().PeerCertificates[0].Raw
	}
	require.Equal(t, first.Raw, shown())
	renewed := certify(t, dir, root, "n1")
	require.Equal(t, renewed.Raw, shown())
	require.NoError(t, os.WriteFile(filepath.Join(dir, "tls.key"), []byte(first.KeyPEM), 0o600))
	require.Equal(t, renewed.Raw, shown(), "a faulty renewal changes nothing")

	_, url = listen(t, Config{TLS: dir, PlainHTTP: true})
	require.Equal(t, 200, ask("GET", url+"/raft/healthz").status)
}

func TestTheServerSpeaksHTTP2WithoutTLS(t *testing.T) {
	_, url := listen(t, Config{})
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	require.Equal(t, 200, statusOf((&http.Client{Transport: transport}).Get(url+"/raft/healthz")))
}
