package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/internal/duration"
	"github.com/jraft-go/jraft/internal/net/certs"
	"github.com/jraft-go/jraft/internal/net/dialing"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

const (
	dialTime       = 2 * time.Second // the timeout for a connection, before the next address is tried
	defaultTimeout = time.Hour

	// idleConnections is how many idle connections are kept to each server. A backup of many groups needs several,
	// because it sends concurrent requests.
	idleConnections = 16
)

// These are annotations of cobra commands.
const (
	// AllGroups is for commands that should not get a --group flag.
	AllGroups = "all-groups"
	// ResolvesGroup is for commands that look up their group themselves. For other commands, the --group flag is resolved
	// before they run.
	ResolvesGroup = "resolves-group"
)

// Dial is a variable so that tests can run in virtual time.
var Dial = dialing.Dialer{Timeout: dialTime}.DialContext

// ClientFlags has the flags that configure the client. The zero value takes everything from the environment.
type ClientFlags struct {
	addrs             []string
	header, ca, group string
}

// AddTo adds the flags to cmd.
func (c *ClientFlags) AddTo(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringArrayVarP(&c.addrs, "addr", "a", nil, "the `URL` at which a member has mounted "+
		"admin.Handler, as in http://10.0.0.1:8080/raft; several with commas "+
		"(default $"+remote.AddrVariable+")")
	f.StringVar(&c.header, "header", "", `a header for each request, as in "Authorization: Bearer `+
		`SECRET" (default $`+remote.HeaderVariable+", which other users can't see)")
	f.StringVar(&c.ca, "ca", "", "for HTTPS: trust only the authorities in this `file`, such as a "+
		"member's ca.crt (default $"+remote.CAVariable+", or else the system's)")
	if f.Lookup("group") == nil && cmd.Annotations[AllGroups] == "" {
		f.StringVarP(&c.group, "group", "g", "", "the `id` of the group, if the processes run many")
	}
}

// Client returns the client that the flags and the environment describe.
func (c *ClientFlags) Client() (*remote.Client, error) {
	addrs := Items(c.addrs...)
	if len(addrs) == 0 {
		addrs = Items(Getenv(remote.AddrVariable))
	}
	// Remove line breaks from the header. Users may encode credentials with GNU base64, which wraps its output.
	header := strings.NewReplacer("\r", "", "\n", "").Replace(cmp.Or(c.header, Getenv(remote.HeaderVariable)))
	ca := cmp.Or(c.ca, Getenv(remote.CAVariable))
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DialContext = Dial
	transport.MaxIdleConnsPerHost = idleConnections
	transport.ExpectContinueTimeout = remote.AnswerTime
	client, err := remote.New(remote.Options{
		Addrs: addrs, Group: raft.GroupID(c.group), Header: header, Transport: transport, ExpectsTLS: ca != "",
	})
	if err != nil || ca == "" {
		return client, err
	}
	authorities, err := CertificatesIn(ca)
	if err != nil {
		return nil, Failed(err, "correct --ca or "+remote.CAVariable)
	}
	transport.TLSClientConfig = &tls.Config{RootCAs: certs.Pool(authorities)}
	return client, nil
}

// Prepare returns the client for cmd, whose flags must be parsed. It resolves --group unless cmd does so itself.
func (c *ClientFlags) Prepare(cmd *cobra.Command) (*remote.Client, error) {
	client, err := c.Client()
	if err != nil || cmd.Annotations[ResolvesGroup] != "" {
		return client, err
	}
	return client, client.ResolveGroup(cmd.Context())
}

// Limited adds the flag --timeout to a command, and enforces it. It sets the deadline of c when the command runs.
func Limited(c *remote.Client, cmd *cobra.Command) *cobra.Command {
	return LimitedTo(c, cmd, defaultTimeout, "1h")
}

// LimitedTo is like [Limited] with another default, which the help shows as the given text.
func LimitedTo(c *remote.Client, cmd *cobra.Command, byDefault time.Duration, shown string) *cobra.Command {
	var timeout time.Duration
	cmd.Flags().Var(duration.Flag(&timeout, 0), "timeout", "give up after this time (default "+shown+")")
	do := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if timeout < 0 {
			return fmt.Errorf("--timeout is %v, need a positive time", timeout)
		}
		timeout = cmp.Or(timeout, byDefault)
		*c = *c.WithDeadline(time.Now().Add(timeout))
		ctx, cancel := context.WithDeadlineCause(cmd.Context(), c.Deadline().Add(remote.GraceTime),
			fmt.Errorf("the --timeout of %v has passed", timeout))
		defer cancel()
		cmd.SetContext(ctx)
		return do(cmd, args)
	}
	return cmd
}
