package remote

import (
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/jraft-go/jraft/placement"
)

// PlacementCluster configures package placement with the client's addresses and credentials.
func (c *Client) PlacementCluster(parallel int) placement.Cluster {
	header := http.Header{}
	if name, value, ok := strings.Cut(c.header, ":"); ok {
		header.Set(strings.TrimSpace(name), strings.TrimSpace(value))
	}
	cluster := placement.Cluster{Parallel: parallel,
		Client: &http.Client{Transport: withHeader{c.http.Transport, header}}}
	for _, addr := range c.addrs {
		u, _ := url.Parse(addr) // parseAddrs has checked it
		u.User = c.users[addr]
		cluster.Addrs = append(cluster.Addrs, u.String())
	}
	return cluster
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
