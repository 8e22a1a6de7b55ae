package remote

import (
	"maps"
	"net/http"
	"net/url"
	"strings"
)

// ForPlacement returns the client's addresses and credentials in the form that package placement takes.
func (c *Client) ForPlacement() (addrs []string, client *http.Client) {
	header := http.Header{}
	if name, value, ok := strings.Cut(c.header, ":"); ok {
		header.Set(strings.TrimSpace(name), strings.TrimSpace(value))
	}
	for _, addr := range c.addrs {
		u, _ := url.Parse(addr) // parseAddrs has checked it
		u.User = c.users[addr]
		addrs = append(addrs, u.String())
	}
	return addrs, &http.Client{Transport: withHeader{c.http.Transport, header}}
}

type withHeader struct {
	next   http.RoundTripper
	header http.Header
}

// RoundTrip implements http.RoundTripper.
func (w withHeader) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	maps.Copy(r.Header, w.header)
	return w.next.RoundTrip(r)
}
