package service

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"unicode"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/operate/audit"
	"github.com/jraft-go/jraft/internal/usertext"
	"github.com/jraft-go/jraft/service/internal/owner"
)

// guard decides who may use the routes below /raft/.
type guard struct {
	authorize func(*http.Request) error
	// local is true if the admin routes have no password, and only show the status to clients on this machine.
	local bool
}

func (s *Server) newGuard() guard {
	c := &s.config
	switch {
	case c.Authorize != nil:
		return guard{authorize: c.Authorize}
	case c.Password != "":
		if p := usertext.Clean(c.Password); comment.MatchString(p) || strings.ContainsFunc(p, unicode.IsControl) {
			c.log().Warn("service: " + c.variable("password") + " seems to hold a comment or a second " +
				"line, which counts as a part of the password")
		}
		return guard{authorize: c.checkPassword}
	}
	// Without a password, the service listens only on loopback. A local proxy could still relay remote requests
	// unnoticed, so serve only the status. Show that to as few clients as the system allows.
	checkClient := c.checkUser
	if owner.Available(s.listener.Addr().(*net.TCPAddr).AddrPort()) != nil {
		checkClient = c.checkLocal
	}
	return guard{local: true, authorize: func(r *http.Request) error {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			return fmt.Errorf("changes, backups and profiles need a password: restart the service with %s=SECRET in its "+
				`environment, and give raftctl RAFTCTL_HEADER="Authorization: Bearer SECRET"`, c.variable("password"))
		}
		return checkClient(r)
	}}
}

func (c *Config) checkPassword(r *http.Request) error {
	if !hasPassword(r, c.Password) {
		return admin.ErrPassword
	}
	return nil
}

// hasPassword reports whether r carries the password. The client may omit quotes or a newline around the configured
// password, which often come from a file.
func hasPassword(r *http.Request, password string) bool {
	scheme, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		_, given, _ = r.BasicAuth()
	}
	got, matches := sha256.Sum256([]byte(given)), 0 // hash, so that the compared values have equal length
	for _, form := range []string{password, usertext.Trim(password), usertext.Clean(password)} {
		want := sha256.Sum256([]byte(form))
		matches |= subtle.ConstantTimeCompare(got[:], want[:])
	}
	return matches == 1 && given != ""
}

// checkLocal rejects requests from another machine, including those that have the forwarding headers of a local proxy.
func (c *Config) checkLocal(r *http.Request) error {
	client, _ := netip.ParseAddrPort(r.RemoteAddr)
	local := client.Addr().IsLoopback()
	for _, name := range []string{"Forwarded", "Via", "X-Forwarded-For", "X-Real-Ip"} {
		local = local && r.Header.Get(name) == ""
	}
	if !local {
		return fmt.Errorf("requests through a proxy need a password: start the service with one in %s",
			c.variable("password"))
	}
	return nil
}

// checkUser is like checkLocal, but also rejects a client that runs as another OS user than this process. Root is no
// exception, because many proxies run as root.
func (c *Config) checkUser(r *http.Request) error {
	if err := c.checkLocal(r); err != nil {
		return err
	}
	client, _ := netip.ParseAddrPort(r.RemoteAddr)
	server, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	uid, err := owner.Of(client, server.AddrPort())
	if errors.Is(err, owner.ErrUnlisted) {
		err = fmt.Errorf("%w: %w", audit.ErrClientLeft, err)
	}
	if err != nil {
		return fmt.Errorf("the user who has connected is not known, and there is no password: %w", err)
	}
	if uid != os.Geteuid() {
		return fmt.Errorf("requests through a proxy, or from another user than the service's, need a "+
			"password: start the service with one in %s", c.variable("password"))
	}
	return nil
}
