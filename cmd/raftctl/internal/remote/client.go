package remote

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/net/certs"
	"github.com/jraft-go/jraft/internal/net/dialing"
	"github.com/jraft-go/jraft/raft"
)

// These environment variables are the defaults of --addr, --header and --ca.
const (
	AddrVariable   = "RAFTCTL_ADDR"
	HeaderVariable = "RAFTCTL_HEADER"
	caVariable     = "RAFTCTL_CA"
)

const (
	dialTime = 2 * time.Second // the timeout for a connection, before the next address is tried
	ReadTime = 3 * time.Second // the timeout for a status request
	// AnswerTime is how long an upload waits for "100 Continue". It gives the server time to wait for a leader, and
	// still reject the upload before the body is sent.
	AnswerTime = 10 * time.Second

	// idleConnections is how many idle connections are kept to each server. A backup of many groups needs several,
	// because it sends concurrent requests.
	idleConnections = 16
)

// Client sends requests to the members of one group.
type Client struct {
	addrs []string                 // stripped of credentials, so that no message shows them
	users map[string]*url.Userinfo // by address
	// group selects one group in a process that runs many. It is empty if requests are for the whole process, or if the
	// process runs only one group.
	group string
	// name is the name by which users know the group. It is empty unless package cluster manages the group.
	name   raft.GroupID
	header string
	// ca is the path of the file with the CA certificates to trust for HTTPS.
	ca       string
	timeout  time.Duration
	deadline time.Time
	http     *http.Client
	// guide is the newest status received from any member. "raftctl top" falls back to the admin URLs in it if the
	// addresses on the command line stop answering.
	guide *Replica
}

// Addrs returns the admin URLs in the order in which they are tried. The caller must not change the slice.
func (c *Client) Addrs() []string { return c.addrs }

// Group returns the selected group, or "" if none is selected.
func (c *Client) Group() string { return c.group }

// GroupName returns the selected group's name in a cluster, or "" outside a cluster.
func (c *Client) GroupName() raft.GroupID { return c.name }

// Deadline returns when members are to give up the client's requests.
func (c *Client) Deadline() time.Time { return c.deadline }

// WithDeadline returns a copy of c with another deadline.
func (c *Client) WithDeadline(deadline time.Time) *Client {
	one := *c
	one.deadline = deadline
	return &one
}

// WithTransport returns a copy of c whose HTTP transport is wrapped. The copy knows no earlier response.
func (c *Client) WithTransport(wrap func(http.RoundTripper) http.RoundTripper) *Client {
	one, web := *c, *c.http
	web.Transport = wrap(web.Transport)
	one.http, one.guide = &web, nil
	return &one
}

// At returns a copy of c that has only the given addresses, which must be among those of c.
func (c *Client) At(addrs ...string) *Client { return c.ForGroup(raft.GroupID(c.group), addrs) }

// FromEnvironment returns a client for a command that has no flags for one.
func FromEnvironment() (*Client, error) {
	c := &Client{}
	return c, c.connect()
}

// AllGroups is the cobra annotation for commands that should not get a --group flag.
const AllGroups = "all-groups"

// Flags adds the flags that configure the client to cmd. Call [Client.Prepare] after they are parsed.
func (c *Client) Flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringArrayVarP(&c.addrs, "addr", "a", nil, "the `URL` at which a member has mounted "+
		"admin.Handler, as in http://10.0.0.1:8080/raft; several with commas "+
		"(default $"+AddrVariable+")")
	f.StringVar(&c.header, "header", "", `a header for each request, as in "Authorization: Bearer `+
		`SECRET" (default $`+HeaderVariable+", which other users can't see)")
	f.StringVar(&c.ca, "ca", "", "for HTTPS: trust only the authorities in this `file`, such as a "+
		"member's ca.crt (default $"+caVariable+", or else the system's)")
	if f.Lookup("group") == nil && cmd.Annotations[AllGroups] == "" {
		f.StringVarP(&c.group, "group", "g", "", "the `id` of the group, if the processes run many")
	}
}

// Dial is a variable so that tests can run in virtual time.
var Dial = dialing.Dialer{Timeout: dialTime}.DialContext

var headerForm = regexp.MustCompile(`^\s*[^\s:"]+\s*:[\t\P{Cc}]*$`)

// connect prepares the client after the flags are known.
func (c *Client) connect() error {
	// Remove line breaks from the header. Users may encode credentials with GNU base64, which wraps its output.
	c.header = strings.NewReplacer("\r", "", "\n", "").Replace(
		cmp.Or(c.header, cli.Getenv(HeaderVariable)))
	c.ca = cmp.Or(c.ca, cli.Getenv(caVariable))
	if err := c.parseAddrs(); err != nil {
		return err
	}
	if err := raft.GroupID(c.group).Validate(); c.group != "" && err != nil {
		return cli.Failed(err, "correct --group")
	}
	if c.header != "" && !headerForm.MatchString(c.header) {
		return cli.Failed(errors.New("the header has no colon after its name, or has a control character"),
			`write it as "Name: value"`)
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DialContext = Dial
	transport.MaxIdleConnsPerHost = idleConnections
	transport.ExpectContinueTimeout = AnswerTime
	if c.ca != "" {
		authorities, err := cli.CertificatesIn(c.ca)
		if err != nil {
			return cli.Failed(err, "correct --ca or "+caVariable)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: certs.Pool(authorities)}
	}
	// Don't follow redirects. net/http would turn a POST into a GET, which would succeed without making the change.
	c.http = &http.Client{Transport: transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return nil
}

func (c *Client) parseAddrs() error {
	c.addrs = cli.Items(c.addrs...)
	if len(c.addrs) == 0 {
		c.addrs = cli.Items(cli.Getenv(AddrVariable))
	}
	if len(c.addrs) == 0 {
		return cli.Failed(errors.New("no address of a member is given"),
			"use --addr http://HOST:PORT/raft, with https:// if the service has TLS, or set "+AddrVariable)
	}
	c.users = map[string]*url.Userinfo{}
	for i, a := range c.addrs {
		hasScheme := strings.Contains(a, "://")
		if !hasScheme {
			a = "http://" + a
		}
		u, err := url.Parse(strings.TrimRight(a, "/"))
		// The error does not quote the address, because a password in a malformed URL can't be removed reliably.
		if err != nil || u.Host == "" || strings.ContainsAny(a, "?# ") ||
			strings.Contains(u.EscapedPath(), "@") {
			return cli.Failed(fmt.Errorf("address %d is not a URL such as http://10.0.0.1:8080/raft", i+1),
				"separate addresses with commas. Percent-encode a password, or use "+HeaderVariable)
		}
		user := u.User
		u.User = nil
		// Any header may be a password. An operator who names a CA expects TLS also on loopback, which may be a tunnel's end.
		hasPassword, needsTLS := user != nil || c.header != "", c.ca != "" || !address.IsLoopback(u.Hostname())
		if hasPassword && needsTLS && !hasScheme {
			return cli.Failed(fmt.Errorf("address %d has no scheme, so the password would be sent in plain text", i+1),
				fmt.Sprintf("write https://%s%s if the service has TLS, or %s to allow plain text", u.Host, u.Path, u))
		}
		c.addrs[i], c.users[u.String()] = u.String(), user
	}
	return nil
}

func noAnswer(err error) error {
	if errors.Is(err, ErrHost) {
		return ErrHost
	}
	next := "see that the members run, and that the addresses have the path at which the service " +
		"has mounted admin.Handler, as in http://HOST:PORT/raft, or https:// with TLS"
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		next = "set " + caVariable + " to the members' ca.crt, and use a host that the certificate names"
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		next = "check this machine's clock. If it is right, renew the members' certificates, see raftctl cert renew --help"
	}
	if errors.Is(err, http.ErrSchemeMismatch) {
		next = "use http:// instead of https://, because that port has no TLS"
	}
	var refused *cli.Failure
	if errors.As(err, &refused) {
		next = refused.Next
	}
	return cli.Failed(fmt.Errorf("no member answers:\n%w", err), next)
}

func (c *Client) newRequest(
	ctx context.Context, method, addr, path string, body io.Reader,
) (*http.Request, error) {
	q, err := http.NewRequestWithContext(ctx, method, addr+path, body)
	if err != nil {
		return nil, cli.Failed(err, "correct the address")
	}
	if c.group != "" {
		q.URL.RawQuery = url.Values{"group": {c.group}}.Encode()
	}
	if user := c.users[addr]; user != nil {
		password, _ := user.Password()
		q.SetBasicAuth(user.Username(), password)
	}
	if name, value, ok := strings.Cut(c.header, ":"); ok {
		q.Header.Set(strings.TrimSpace(name), strings.TrimSpace(value))
	}
	return q, nil
}

// Get returns the body of a successful response.
func (c *Client) Get(ctx context.Context, addr, path string) (io.ReadCloser, error) {
	q, err := c.newRequest(ctx, http.MethodGet, addr, path, nil)
	if err != nil {
		return nil, err
	}
	response, err := c.http.Do(q)
	if err != nil {
		return nil, err
	}
	if f := RefusalOf(addr, response); f != nil {
		return nil, f
	}
	return response.Body, nil
}

// status asks one member for its status.
func (c *Client) status(ctx context.Context, addr string) (*Status, error) {
	body, err := c.Get(ctx, addr, "/status")
	if err != nil {
		return nil, err
	}
	defer body.Close()
	s := &Status{}
	switch s.raw, err = readJSON(body, s); {
	case isHost(s.raw):
		return nil, ErrHost
	case err != nil:
	case s.ID == "" || s.Role == "":
		err = errors.New("it has no id or no role")
	case c.group != "" && string(s.Group) != c.group:
		return nil, cli.Failed(fmt.Errorf("%s is a member of group %s, not of %s", addr, s.Group, c.group),
			"correct --group or the address")
	}
	if err != nil {
		return nil, cli.Failed(fmt.Errorf("the answer of %s is not a member's status: %w", addr, err),
			CheckAddress)
	}
	return s, nil
}
