package service

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/badsetting"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/internal/usertext"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

const (
	defaultAddr = "127.0.0.1:7000"
	defaultHTTP = "127.0.0.1:8080"
)

// Config describes one process of a service. [Flags] fills it from the command line and the
// environment. The program may change it after that, before it calls [Run].
type Config struct {
	// Name names the service, such as "queue". It is required. It is the default of Node.Cluster, and
	// in capitals the prefix of the environment variables.
	Name string

	// Addr is the host:port at which other members reach this one. Default 127.0.0.1:7000.
	Addr string
	// Listen is the host:port on which this member listens for other members. Default: Addr.
	Listen string
	// HTTP is the host:port for clients, probes and operators. Default 127.0.0.1:8080.
	HTTP string

	// TLS is a directory with tls.crt, tls.key and ca.crt, as "raftctl cert member" writes it. Members
	// then use mutual TLS, and the HTTP port serves HTTPS with the same certificate. Clients need no
	// certificate. To renew it, replace the files.
	TLS string
	// PlainRaft lets members talk beyond loopback without TLS. Whoever reaches the port can then read
	// and change all data.
	PlainRaft bool
	// PlainHTTP serves HTTP instead of HTTPS, also beyond loopback and with TLS. Use it behind a proxy
	// that terminates TLS, on a network that you trust with the Password.
	PlainHTTP bool
	// CompressRaft compresses entries and snapshots between the members that set it; see
	// [tcptransport.WithCompression].
	CompressRaft bool

	// Password guards the admin routes below /raft/, except the health probes. It does not guard the program's own
	// routes. Requests send it as a bearer token, or by HTTP Basic authentication with any user name.
	//
	// It is required unless all addresses are on loopback, or Authorize is set. Without a password, the admin routes
	// only show the status, to clients on this machine: they refuse changes, backups and profiles.
	Password string
	// Authorize, if set, authorizes requests below /raft/ instead of Password; see [admin.WithAuthorize].
	Authorize func(*http.Request) error

	// Metrics, if set, returns the handler for /raft/metrics, which is guarded like the other admin routes. It is
	// called with nil when the port opens, and again with the *node.Node, the *cluster.Cluster or the Backend of
	// [Server.Serve]. You can use the function Handler of the module contrib/prometheus.
	Metrics func(Backend) http.Handler
	// MetricsPassword grants access only to /raft/metrics. Give it to a scraper in place of Password, with which the
	// scraper could read and replace all data.
	MetricsPassword string

	// RequestTimeout limits a request to the program's own routes, through its context. So a request
	// ends with an error when the group has no quorum. For a stream, use [StreamContext]. With 0 there
	// is no limit, unless a handler sets one; [Flags] sets 10s.
	//
	// A client is disconnected if it reads less than 64 KiB of a response in six times RequestTimeout, or in five
	// seconds if that is longer. A route lifts this limit by setting its own write deadline with
	// [http.ResponseController].
	RequestTimeout time.Duration
	// RequestBodyLimit is how many bytes the program's own routes read of a request. Beyond that,
	// reading fails, the request's context ends, and the status of the failure is 413. The default is
	// 32 MiB, or eight times Node.MaxCommandBytes if that is more. A negative number is no limit.
	// [StreamContext] lifts the limit for one route. The request's context also ends if a form breaks off, so a
	// route submits no command for a form that it could not read. A route that calls MultipartReader sees that error
	// itself, and keeps its context, unless middleware has copied the request. In that case, use StreamContext.
	RequestBodyLimit int64
	// Drain is how long a stopping process keeps serving while its readiness probe fails. Make it longer than your load
	// balancer needs to notice the failing probe.
	Drain time.Duration
	// ListMembers tells the URLs of all members, or of a cluster's processes, to any client that asks, even if the route
	// refuses that client. client.Transport.LearnMembers needs it. A member's URL is its label [admin.URLLabel], without /raft.
	ListMembers bool

	// Node holds the member's options. [Run] sets StateMachine and Version, and adds a Transport and the label
	// [admin.URLLabel] unless they are set. If you supply a Transport, it replaces Addr and Listen, and you configure
	// its TLS and compression yourself. The default Logger is [slog.Default].
	//
	// If Node.VerifyInterval is 0 and the state machine uses package typed, the members check that their states are
	// equal about an hour after a change. They skip the check if it would block commands for more than 50 ms. A
	// negative VerifyInterval disables the checks.
	//
	// With Node.State, the member keeps its Maps on disk, unless it runs with --typed-state=memory.
	//
	// With Node.Witness, the process has no state, and serves none of the program's routes; see [Run].
	Node node.Options
	// Autopilot configures automatic membership management. It is enabled if it has seeds, the addresses through which
	// machines find the group. Node.Bootstrap then defaults to [node.BootstrapNever], so new machines wait until an
	// operator runs "raftctl bootstrap".
	Autopilot autopilot.Options

	holdVersion  *uint32 // upper limit for Node.Version, or nil
	witnessLimit int64   // overrides Node.Snapshot.CatchUpBytes on a witness, unless it is 0
	plainPorts   plainPorts
	// tlsOptions are further options for a transport that has TLS.
	tlsOptions []tcptransport.Option
	// stateLocation can override Node.State.
	stateLocation stateLocation
	// neverVerify disables the automatic checks that all members have the same state, which run by default.
	neverVerify bool
	environment error // errors from reading environment variables in Flags
	commandLine *commandLine
	// logGuard protects this package's own lines. It is set only in the copies that Run and a Server work on.
	logGuard *logs.Guard
}

// ListenRaft starts the transport between members: TCP, with mutual TLS if TLS is set. opts are applied after the
// options derived from c. The caller closes the transport after its members have stopped.
//
// It refuses to listen or dial beyond loopback without TLS, unless PlainRaft is set. It also refuses --plain-ports, which only
// [Run] and its siblings support. To get the same effect, pass two transports to transport.Either.
func (c *Config) ListenRaft(opts ...tcptransport.Option) (*tcptransport.Transport, error) {
	if len(c.plainPorts) > 0 {
		return nil, badsetting.Mark(errOwnTransport)
	}
	if err := errors.Join(c.check(), c.checkRaft()); err != nil {
		return nil, badsetting.Mark(err)
	}
	own := []tcptransport.Option{
		tcptransport.WithCluster(c.cluster()), tcptransport.WithLogger(c.givenLog()),
	}
	if c.Listen != "" {
		own = append(own, tcptransport.WithAdvertise(c.addr()))
	}
	if c.TLS != "" {
		own = append(own, tcptransport.WithTLSFiles(c.tlsFiles()))
		own = append(own, c.tlsOptions...)
	}
	if c.PlainRaft {
		own = append(own, tcptransport.WithPlaintext())
	}
	if c.CompressRaft {
		own = append(own, tcptransport.WithCompression())
	}
	return tcptransport.Listen(cmp.Or(c.Listen, c.addr()), append(own, opts...)...)
}

func (c *Config) addr() string     { return cmp.Or(c.Addr, defaultAddr) }
func (c *Config) httpAddr() string { return cmp.Or(c.HTTP, defaultHTTP) }
func (c *Config) cluster() string  { return cmp.Or(c.Node.Cluster, c.Name) }

// givenLog returns the program's logger, for the parts that guard it themselves.
func (c *Config) givenLog() *slog.Logger { return cmp.Or(c.Node.Logger, slog.Default()) }

// log returns the logger for this package's own lines.
func (c *Config) log() *slog.Logger { return c.logGuard.Around(c.givenLog()) }

func (c *Config) hasSeeds() bool { return len(c.Autopilot.Seeds) > 0 || c.Autopilot.SeedName != "" }

func (c *Config) tlsFiles() (certificate, key, authorities string) {
	in := func(name string) string { return filepath.Join(c.TLS, name) }
	return in("tls.crt"), in("tls.key"), in("ca.crt")
}

// check validates the settings that both the transport and the HTTP server depend on.
func (c *Config) check() error {
	errs := []error{c.environment, c.commandLine.check()}
	if c.Name == "" {
		errs = append(errs, errors.New("service: Config.Name is required"))
	}
	if c.RequestTimeout < 0 || c.Drain < 0 {
		errs = append(errs, errors.New("service: --request-timeout and --drain must not be negative"))
	}
	return errors.Join(errs...)
}

// checkRaft returns an error if the settings of the transport between members are invalid or insecure.
func (c *Config) checkRaft() error {
	host, _, err := net.SplitHostPort(c.addr())
	if err != nil || isUnspecified(host) {
		return fmt.Errorf("service: --addr is %q, need the host:port that other members dial; "+
			"to listen on all interfaces, add --listen", c.addr())
	}
	if err := c.checkAddresses(); err != nil {
		return err
	}
	addrs := append([]string{c.addr(), c.Listen, c.Autopilot.SeedName}, c.Autopilot.Seeds...)
	for _, p := range slices.Concat(c.Node.Peers, c.Node.Learners) {
		addrs = append(addrs, p.Addr)
	}
	if far := beyondLoopback(addrs...); far != "" && c.TLS == "" && !c.PlainRaft {
		return fmt.Errorf("service: %s is beyond loopback, and without TLS whoever reaches a member can "+
			"read and change all data: use --tls with a directory from \"raftctl cert member\", or "+
			"--plain-raft on a network that only members reach", far)
	}
	return nil
}

// checkAddresses rejects malformed addresses. Without this check, they would be taken for remote hosts, and cause a
// misleading error about missing TLS.
func (c *Config) checkAddresses() error {
	var errs []error
	check := func(flag string, addrs ...string) {
		for _, addr := range addrs {
			err := address.CheckTyped(addr)
			if host, _, _ := net.SplitHostPort(addr); strings.Contains(host, "=") {
				err = errors.New("need host:port, without an id")
			}
			if addr != "" && err != nil {
				errs = append(errs, fmt.Errorf("service: --%s has %q: %w", flag, addr, err))
			}
		}
	}
	check("addr", c.Addr)
	check("seeds", c.Autopilot.Seeds...)
	check("seed-name", c.Autopilot.SeedName)
	if c.Listen != "" {
		errs = append(errs, checkListener("listen", c.Listen))
	}
	return errors.Join(errs...)
}

// checkListener validates an address to listen on, whose host may be empty.
func checkListener(flag, addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("service: --%s is %q, need host:port", flag, addr)
	}
	if _, err = net.LookupPort("tcp", port); err == nil && host != "" {
		err = address.CheckHost(host)
	}
	if err != nil {
		return fmt.Errorf("service: --%s is %q: %w", flag, addr, err)
	}
	return nil
}

// checkHTTP returns an error if the settings of the HTTP server are invalid or insecure.
func (c *Config) checkHTTP() error {
	if err := checkListener("http", c.httpAddr()); err != nil {
		return err
	}
	var errs []error
	if c.Password != "" && usertext.Clean(c.Password) == "" {
		errs = append(errs, fmt.Errorf("service: the password in %s is blank", c.variable("password")))
	}
	if far := beyondLoopback(c.HTTP); far != "" && c.TLS == "" && !c.PlainHTTP {
		errs = append(errs, fmt.Errorf("service: %s is beyond loopback, and requests and the password "+
			"would travel in plain text: use --tls, or --plain-http on a network that you trust", far))
	}
	// Require a password if any of the addresses is reachable from other machines. Even an HTTP port on loopback may
	// then be exposed through a proxy.
	addrs := []string{c.HTTP, c.Addr, c.Listen}
	if u, err := url.Parse(c.Node.Labels[admin.URLLabel]); err == nil && u.Host != "" {
		addrs = append(addrs, net.JoinHostPort(u.Hostname(), u.Port()))
	}
	if far := beyondLoopback(addrs...); far != "" && c.Password == "" && c.Authorize == nil {
		errs = append(errs, fmt.Errorf("service: %s is beyond loopback, and the routes below /raft/ "+
			"can read and replace all data: put a password for them into the environment variable %s",
			far, c.variable("password")))
	}
	return errors.Join(errs...)
}

// beyondLoopback returns the first host:port that other machines may reach, or "".
func beyondLoopback(addrs ...string) string {
	for _, addr := range addrs {
		if host, _, _ := net.SplitHostPort(addr); addr != "" && !address.IsLoopback(host) {
			return addr
		}
	}
	return ""
}

// isUnspecified reports whether a host stands for all interfaces.
func isUnspecified(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
