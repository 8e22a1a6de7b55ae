package admin

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// WithHosts refuses requests, except /healthz and /readyz, unless their Host is an IP address,
// localhost, or one of these names. Ports don't matter.
//
// Use it if the function of [WithAuthorize] asks for no secret. Otherwise any web site can point a
// name of its own at the member (DNS rebinding), and then operate the group through the browser of
// a visitor who reaches the port.
func WithHosts(names ...string) Option {
	return func(h *handler) {
		if h.hosts == nil {
			h.hosts = map[string]bool{"localhost": true}
		}
		for _, name := range names {
			h.hosts[hostName(name)] = true
		}
	}
}

func hostName(host string) string {
	u := url.URL{Host: strings.TrimSpace(host)}
	return strings.ToLower(strings.TrimSuffix(u.Hostname(), "."))
}

// admit decides whether to serve a request, and logs refusals and backups.
func (h *handler) admit(r *http.Request) error {
	err := h.checkAccess(r)
	if err != nil {
		h.audit.Refusal(r, err)
	} else if r.Method == http.MethodPost && r.URL.Path == "/backup" {
		h.audit.Download(r)
	}
	return err
}

// checkAccess checks the request's Host header, and then calls the [WithAuthorize] callback.
func (h *handler) checkAccess(r *http.Request) error {
	name := hostName(r.Host)
	if _, notIP := netip.ParseAddr(name); h.hosts != nil && notIP != nil && !h.hosts[name] {
		return fmt.Errorf("the host %q is not among those of admin.WithHosts", name)
	}
	if err := h.authorize(r); err != nil || !strings.HasPrefix(r.URL.Path, debugPath) {
		return err
	}
	return h.authorize(asBackup(r))
}
