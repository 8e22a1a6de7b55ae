package cluster_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

type Account struct{ Balance int }

func (a *Account) Deposit(_ raft.Entry, amount int) (int, error) {
	a.Balance += amount
	return a.Balance, nil
}

// Three processes form a cluster, and each tenant gets a group. They run in one program here, on a
// network in memory.
func Example() {
	app := typed.New[Account]()
	deposit := typed.Command(app, "deposit", (*Account).Deposit)

	ctx := context.Background()
	dir, err := os.MkdirTemp("", "cluster")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	network := transport.NewNetwork(1)
	var processes []*cluster.Cluster
	for _, id := range []string{"n1", "n2", "n3"} {
		t := network.Transport(id + ":7000")
		defer t.Close()
		c, err := cluster.Start(ctx, node.HostOptions{
			ID: raft.PeerID(id), Dir: filepath.Join(dir, id), Transport: t,
			ElectionTimeout: 300 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		}, app, cluster.Options{
			Seeds: []string{"n1:7000", "n2:7000", "n3:7000"},
			Admit: autopilot.AdmitAll,
		})
		if err != nil {
			log.Fatal(err)
		}
		defer c.Stop(ctx)
		processes = append(processes, c)
	}

	for _, tenant := range []string{"acme", "globex"} {
		if err := processes[0].Create(ctx, tenant); err != nil {
			log.Fatal(err)
		}
	}
	fmt.Println(deposit.Do(ctx, processes[1].Group("acme"), 10, typed.Key("first deposit")))

	if err := processes[2].Delete(ctx, "globex"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(processes[0].Groups(ctx))
	// Output:
	// 10 <nil>
	// [acme] <nil>
}
