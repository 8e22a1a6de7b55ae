package remote

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/raft"
)

// These environment variables are the defaults of raftctl's --addr, --header and --ca. The advice in a [Failure] names them.
const (
	AddrVariable   = "RAFTCTL_ADDR"
	HeaderVariable = "RAFTCTL_HEADER"
	CAVariable     = "RAFTCTL_CA"
)

const (
	ReadTime = 3 * time.Second // the timeout for a status request
	// AnswerTime is how long an upload waits for "100 Continue". It gives the server time to wait for a leader, and
	// still reject the upload before the body is sent.
	AnswerTime = 10 * time.Second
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
	// isWrapped is true if the transport is a program's own, which may add credentials, and may not support httptrace.
	isWrapped bool
	deadline  time.Time
	// patience is how long [Client.Look] waits for a member's status. Zero means ReadTime.
	patience time.Duration
	http     *http.Client
	// guide is the newest status received from any member. "raftctl top" falls back to the admin URLs in it if the
	// addresses on the command line stop answering.
	guide *Replica
	// memory is shared by all copies of a client that follows its group. It is nil otherwise.
	memory *memory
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

// Within returns a copy of c for a call that has that much time in all. The copy waits for a member's status for at most half
// of it, so that a frozen member leaves time for the others.
func (c *Client) Within(d time.Duration) *Client {
	one := *c
	one.patience = min(ReadTime, max(d/2, 0))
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

var headerForm = regexp.MustCompile(`^\s*[^\s:"]+\s*:[\t\P{Cc}]*$`)

// Options configures a [Client].
type Options struct {
	// Addrs are admin URLs, which may have a user and a password.
	Addrs []string
	// Group selects one group of processes that run many. In a cluster, call [Client.ResolveGroup] before any other method.
	Group raft.GroupID
	// Header is empty, or has the form "Name: value". It is sent with each request, and is treated as a password.
	Header    string
	Transport http.RoundTripper
	// ExpectsTLS is true if the user has configured TLS.
	ExpectsTLS bool
	// Follows is for a client that outlives changes of the members. It remembers the members that it has found, and
	// disregards addresses that no longer belong to a member.
	Follows bool
}

// New returns a client. Give it a deadline with [Client.WithDeadline] before it sends a POST.
func New(o Options) (*Client, error) {
	_, isStandard := o.Transport.(*http.Transport)
	c := &Client{addrs: slices.Clone(o.Addrs), group: string(o.Group), header: o.Header, isWrapped: !isStandard}
	if err := c.parseAddrs(o.ExpectsTLS); err != nil {
		return nil, err
	}
	if err := o.Group.Validate(); c.group != "" && err != nil {
		return nil, Failed(err, "correct --group")
	}
	if c.header != "" && !headerForm.MatchString(c.header) {
		return nil, Failed(errors.New("the header has no colon after its name, or has a control character"),
			`write it as "Name: value"`)
	}
	// Don't follow redirects. net/http would turn a POST into a GET, which would succeed without making the change.
	c.http = &http.Client{Transport: o.Transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	if o.Follows {
		c.memory = &memory{}
	}
	return c, nil
}

// sendsSecret reports whether a request with that user, which may be nil, may have a password. Any header may be one.
func (c *Client) sendsSecret(user *url.Userinfo) bool {
	return user != nil || c.header != "" || c.isWrapped
}

func (c *Client) parseAddrs(expectsTLS bool) error {
	if len(c.addrs) == 0 {
		return Failed(errors.New("no address of a member is given"),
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
			return Failed(fmt.Errorf("address %d is not a URL such as http://10.0.0.1:8080/raft", i+1),
				"separate addresses with commas. Percent-encode a password, or use "+HeaderVariable)
		}
		user := u.User
		u.User = nil
		// An operator who names a CA expects TLS also on loopback, which may be a tunnel's end.
		hasPassword, needsTLS := c.sendsSecret(user), expectsTLS || !address.IsLoopback(u.Hostname())
		if hasPassword && needsTLS && !hasScheme {
			return Failed(fmt.Errorf("address %d has no scheme, so the password would be sent in plain text", i+1),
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
		next = "set " + CAVariable + " to the members' ca.crt, and use a host that the certificate names"
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		next = "check this machine's clock. If it is right, renew the members' certificates, see raftctl cert renew --help"
	}
	if errors.Is(err, http.ErrSchemeMismatch) {
		next = "use http:// instead of https://, because that port has no TLS"
	}
	f := InContext(Failed(fmt.Errorf("no member answers:\n%w", err), next))
	f.Soon = !isRefusal(err)
	if refused, ok := errors.AsType[*Failure](err); ok {
		f.Next, f.FromMember, f.Reason, f.Soon = refused.Next, refused.FromMember, refused.Reason, refused.Soon
	}
	return f
}

func (c *Client) newRequest(
	ctx context.Context, method, addr, path string, body io.Reader,
) (*http.Request, error) {
	q, err := http.NewRequestWithContext(ctx, method, addr+path, body)
	if err != nil {
		return nil, Failed(err, "correct the address")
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
		return nil, Failed(fmt.Errorf("%s is a member of group %s, not of %s", addr, s.Group, c.group),
			"correct --group or the address")
	}
	if err != nil {
		return nil, Failed(fmt.Errorf("the answer of %s is not a member's status: %w", addr, err),
			CheckAddress)
	}
	return s, nil
}
