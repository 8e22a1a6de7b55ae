package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/contrib/pebblestate"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// devicesPerRound is how many devices each tenant gets in a round: half of them before its snapshot, and half after it.
const devicesPerRound = 4

var tenants = []string{"logged", "saved"}

// main checks what the earlier rounds have stored, adds a round, and leaves the directories as after a crash.
//
//	stored DIR N    where N is the number of earlier rounds
//
// All three processes of the cluster keep their states on disk. The tenant "saved" has checkpoints, and its logs are
// compacted, so its older devices are only in the databases. The tenant "logged" is never asked for a snapshot. The
// tenant "deleted" is created in each round, and deleted while p3 is down.
func main() {
	rounds, cancel := begin()
	defer cancel()
	processes := []*cluster.Cluster{startProcess("p1"), startProcess("p2"), startProcess("p3")}
	count := int(rounds) * devicesPerRound
	if rounds == 0 {
		for _, name := range tenants {
			until(func() error { return processes[0].Create(ctx, name) })
		}
	}
	verifyTenants(processes, count)

	until(func() error { return processes[0].Create(ctx, "deleted") })
	registerRange(processes[0], "deleted", 0, 1)
	for _, name := range tenants {
		registerRange(processes[0], name, count, count+devicesPerRound/2)
	}
	for _, p := range processes {
		for _, name := range []string{"saved", "deleted"} {
			n := replicaOf(p, name)
			until(func() error { _, err := n.Read(ctx); return err })
			until(func() error { _, err := n.Snapshot(ctx); return err })
		}
	}
	for _, name := range tenants {
		registerRange(processes[1], name, count+devicesPerRound/2, count+devicesPerRound)
	}
	check(processes[2].Stop(ctx))
	until(func() error { return processes[0].Delete(ctx, "deleted") })
}

func startProcess(id string) *cluster.Cluster {
	state := pebblestate.New()
	return must(cluster.Start(ctx, node.HostOptions{
		ID: raft.PeerID(id), Cluster: "golden", Dir: id, Transport: network.Transport(id + ":1"),
		ElectionTimeout: 300 * time.Millisecond,
	}, app, cluster.Options{
		Seeds: []string{"p1:1", "p2:1", "p3:1"}, Admit: autopilot.AdmitAll,
		Configure: func(_ string, o *node.Options) {
			o.State, o.Snapshot = state, node.SnapshotPolicy{Keep: 1, TrailingEntries: 1}
		},
	}))
}

func replicaOf(p *cluster.Cluster, tenant string) (replica *node.Node) {
	until(func() error {
		for n := range p.Host().Groups() {
			if strings.HasPrefix(string(n.Status().Group), tenant) {
				replica = n
				return nil
			}
		}
		return errors.New("a process has no replica of " + tenant)
	})
	return replica
}

// registerRange uses idempotency keys that are the same in every run, and requires a retry to get the first result.
func registerRange(p *cluster.Cluster, tenant string, from, to int) {
	for number := from; number < to; number++ {
		var got int
		until(func() (err error) {
			got, err = register.Do(ctx, p.Group(tenant), newDevice(number), typed.Key(fmt.Sprint(number)))
			return err
		})
		check(expect(got == number+1, "device %d of %s gives %d", number, tenant, got))
	}
}

// verifyTenants requires each replica to have the given number of devices, and each process to have only the tenants' databases.
func verifyTenants(processes []*cluster.Cluster, count int) {
	for i, p := range processes {
		until(func() error {
			databases := must(filepath.Glob(fmt.Sprint("p", i+1, "/groups/*/typed-state")))
			return expect(len(databases) == len(tenants), "the databases are %v", databases)
		})
		for _, name := range tenants {
			for listing, step := range map[string]int{"map": 1, "serial": 1, "mac": 2, "tag": 2} {
				var want []int
				for number := 0; number < count; number += step {
					want = append(want, number)
				}
				got := numbersIn(replicaOf(p, name), listing)
				check(expect(slices.Equal(got, want), "the listing %q of %s on p%d has %v, not %v", listing, name, i+1, got, want))
			}
			registerRange(p, name, 0, count)
		}
	}
	for _, name := range tenants {
		until(func() error {
			v, err := replicaOf(processes[0], name).Verify(ctx)
			check(expect(len(v.Diverged)+len(v.Disputed) == 0, "the states of %s differ: %+v", name, v))
			return err
		})
	}
}

func numbersIn(n *node.Node, listing string) (numbers []int) {
	for l, more := (Listing{Name: listing}), true; more; more = l.Cursor != "" {
		var page typed.Page[Device]
		until(func() (err error) { page, err = list.Do(ctx, n, l); return err })
		for _, d := range page.Items {
			check(expect(fmt.Sprint(d) == fmt.Sprint(newDevice(d.Number)), "a device has become %+v", d))
			numbers = append(numbers, d.Number)
		}
		l.Cursor = page.Next
	}
	return numbers
}
