package systems

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	mrand "math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// ClientsID is the ID of the process that runs the clients, for systems whose members are servers.
const ClientsID = "clients"

// clients generates load for the key-value servers, from a separate process. It sends requests to the servers
// round-robin, as a load balancer or etcd's client does, and does not retry. The exception is a benchmark of package
// client, which chooses servers and retries by itself.
type clients struct {
	system string
	// servers maps each server's ID to a client for that server.
	servers map[string]store
	next    atomic.Uint64
	logOnce sync.Once

	// The following fields describe the current workload. They are set by clients.prepare.
	targets []store
	keys    int
	keyed   bool
}

// store is a client of one server.
type store interface {
	put(key string, value []byte, idempotencyKey string) error
	get(key string) error // linearizable; a missing key is an error
}

func keyName(i int) string { return "key-" + strconv.Itoa(100_000_000+i) }

func (*clients) listen(_, _ string) (string, error) { return "", nil }
func (*clients) leads() bool                        { return false }
func (*clients) syncs() uint64                      { return 0 }
func (*clients) stop() error                        { return nil }

func (c *clients) start(peers []control.Peer) error {
	c.servers = map[string]store{}
	if c.system == NameServiceClient || c.system == NameServiceAtomic || c.system == NameServiceEmpty {
		route := "/kv/"
		if c.system == NameServiceEmpty {
			route = "/empty/"
		}
		shared, err := newClientStore(peers, route)
		for _, p := range peers {
			c.servers[p.ID] = shared
		}
		return err
	}
	for _, p := range peers {
		config, err := testbed.ClientTLS()
		if err != nil {
			return err
		}
		if c.system != NameEtcdServer {
			c.servers[p.ID] = newHTTPStore(p.Port(control.PortClients), config, c.system == NameServiceH2)
			continue
		}
		conn, err := grpc.NewClient(p.Port(control.PortClients),
			grpc.WithTransportCredentials(credentials.NewTLS(config)),
			grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
		if err != nil {
			return err
		}
		c.servers[p.ID] = etcdStore{etcdserverpb.NewKVClient(conn)}
	}
	return nil
}

// prepare sets the servers and the number of keys that the next load uses.
func (c *clients) prepare(r control.Request) {
	c.targets, c.keys, c.keyed = nil, r.Count, r.Cell.Kind == workload.KindKeyed
	for _, p := range r.Peers {
		c.targets = append(c.targets, c.servers[p.ID])
	}
}

func (c *clients) target() store { return c.targets[c.next.Add(1)%uint64(len(c.targets))] }

func (c *clients) apply(value []byte) error {
	once := ""
	if c.keyed {
		once = rand.Text()
	}
	return c.count(c.target().put(keyName(mrand.IntN(c.keys)), value, once))
}

func (c *clients) read() error { return c.count(c.target().get(keyName(mrand.IntN(c.keys)))) }

func (c *clients) count(err error) error {
	if err == nil {
		return nil
	}
	c.logOnce.Do(func() { log.Println(c.system+": the first request that failed:", err) })
	return workload.ErrCounted
}

// do handles control.OpFill, by putting each key once.
func (c *clients) do(r control.Request) (a control.Answer, err error) {
	if r.Op != control.OpFill {
		return a, unknown(r)
	}
	c.prepare(r)
	value := make([]byte, r.Cell.Bytes)
	err = testbed.ForEachConcurrently(r.Count, r.Cell.Clients, func(i int) error {
		return c.target().put(keyName(i), value, "")
	})
	return control.Answer{Written: uint64(r.Count)}, err
}

// httpStore sends requests with net/http's client. Its pool is large enough to keep every client's connection open.
type httpStore struct {
	url    string
	client *http.Client
	// withoutKeys stops package client from adding idempotency keys of its own.
	withoutKeys bool
}

func newHTTPStore(addr string, config *tls.Config, http2 bool) httpStore {
	return httpStore{url: "https://" + addr + "/kv/", client: &http.Client{Transport: &http.Transport{
		TLSClientConfig: config, ForceAttemptHTTP2: http2, MaxIdleConnsPerHost: 1 << 16,
	}}}
}

func (s httpStore) get(key string) error { return s.send(http.MethodGet, key, nil, "") }

func (s httpStore) put(key string, value []byte, idempotencyKey string) error {
	return s.send(http.MethodPut, key, bytes.NewReader(value), idempotencyKey)
}

func (s httpStore) send(method, key string, body io.Reader, idempotencyKey string) error {
	q, err := http.NewRequest(method, s.url+key, body)
	if err != nil {
		return err
	}
	if idempotencyKey != "" || (s.withoutKeys && body != nil) {
		q.Header.Set("Idempotency-Key", idempotencyKey)
	}
	r, err := s.client.Do(q)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if r.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", r.Status, text)
	}
	return err
}

// etcdStore uses etcd's gRPC API over one connection, as its client does. etcd has no idempotency
// keys.
type etcdStore struct{ etcdserverpb.KVClient }

func (s etcdStore) put(key string, value []byte, _ string) error {
	_, err := s.Put(context.Background(), &etcdserverpb.PutRequest{Key: []byte(key), Value: value})
	return err
}

func (s etcdStore) get(key string) error {
	r, err := s.Range(context.Background(), &etcdserverpb.RangeRequest{Key: []byte(key)})
	if err == nil && len(r.Kvs) != 1 {
		return errors.New("there is no such key")
	}
	return err
}
