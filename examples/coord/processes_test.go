package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/netproxy"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport/tcptransport"
	"github.com/jraft-go/jraft/typed"
)

// TestMain also makes the test binary the server, in one of two releases, and behind proxies.
func TestMain(m *testing.M) {
	var proxies map[string]string
	if json.Unmarshal([]byte(os.Getenv("TEST_PROXIES")), &proxies) != nil {
		os.Exit(m.Run())
	}
	if os.Getenv("TEST_RELEASE") == "2" {
		typed.Alarm(app, "announce", (*Store).nextAnnouncement, (*Store).announce, typed.Since(2))
	}
	flag.Parse()
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", proxies[addr])
	}
	var err error
	if config.Node.Transport, err = config.ListenRaft(tcptransport.WithDialer(dial)); err != nil {
		log.Fatal(err)
	}
	main()
}

// The second release has an alarm that is due at once, and must wait for the last upgrade.
func (s *Store) nextAnnouncement() time.Time {
	if _, done := s.Items.Get("upgraded"); done {
		return time.Time{}
	}
	return time.Unix(1, 0)
}

func (s *Store) announce(e raft.Entry) { s.change(e, "upgraded", Item{}) }

// machine runs one process after the other.
type machine struct {
	*launch.Process
	t                *testing.T
	id, url, proxies string
	args             []string
}

func (m *machine) start(release int) {
	env := []string{"TEST_PROXIES=" + m.proxies, fmt.Sprint("TEST_RELEASE=", release)}
	m.Process = launch.Start(m.t, m.id, launch.Self(append(env, "COORD_PASSWORD=secret"), m.args...))
}

// startMachines starts three. Each names itself when it calls the webhook.
func startMachines(t *testing.T, network *netproxy.Network, hook string, tenants bool) []*machine {
	var all []*machine
	dir, addrs := t.TempDir(), launch.Addrs(t, 3)
	for i, addr := range addrs {
		id, web, proxies := fmt.Sprint("n", i+1), launch.Addr(t), map[string]string{}
		for j, to := range addrs {
			var err error
			proxies[to], err = network.Listen(id, fmt.Sprint("n", j+1), to)
			require.NoError(t, err)
		}
		encoded, err := json.Marshal(proxies)
		require.NoError(t, err)
		m := &machine{t: t, id: id, url: "http://" + web, proxies: string(encoded), args: []string{
			"--id", id, "--dir", filepath.Join(dir, id), "--addr", addr, "--http", web,
			"--seeds", strings.Join(addrs, ","), "--election-timeout", "400ms", "--request-timeout", "2s",
			"--webhook", hook + "/" + id, fmt.Sprint("--tenants=", tenants),
		}}
		m.start(1)
		all = append(all, m)
	}
	return all
}
