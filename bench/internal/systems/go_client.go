//go:build !older

package systems

import (
	"net/http"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	retrying "github.com/jraft-go/jraft/client"
)

// newClientTransport returns a Transport of package client for the servers, with its default settings.
func newClientTransport(servers []control.Peer) (t *retrying.Transport, err error) {
	var urls []string
	for _, p := range servers {
		urls = append(urls, "https://"+p.Port(control.PortClients))
	}
	t = retrying.New(urls...)
	t.TLSClientConfig, err = testbed.ClientTLS()
	return t, err
}

// clientStore calls the service through package client.
type clientStore struct{ httpStore }

func newClientStore(servers []control.Peer, route string) (store, error) {
	t, err := newClientTransport(servers)
	return clientStore{httpStore{url: route, client: &http.Client{Transport: t}}}, err
}

// put stores a value. A non-empty idempotencyKey only indicates that the write needs such a key. Package client
// generates the actual key, as it does in real programs.
func (s clientStore) put(key string, value []byte, idempotencyKey string) error {
	s.withoutKeys = idempotencyKey == ""
	return s.httpStore.put(key, value, "")
}
