package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

var (
	ctx       context.Context // its timeout only ends a run that is stuck
	network   = transport.NewNetwork(1)
	processes []*cluster.Cluster
	tenants   = []string{"logged", "reused", "saved"}
)

// main leaves the directories of a cluster as after a crash, or continues from them.
//
//	stored write DIR
//	stored continue DIR N    where N is how often it was continued before
//
// Of the four processes, p4 is drained. The tenant "logged" has only a log, and "saved" has a
// snapshot too. While p3 was down, "deleted" was deleted, and "reused" deleted and created again.
func main() {
	log.SetFlags(log.Lshortfile)
	var cancel context.CancelFunc
	ctx, cancel = context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	check(os.Chdir(os.Args[2]))
	for range 3 {
		start()
	}
	if os.Args[1] == "write" {
		write()
		return
	}
	before, err := strconv.Atoi(os.Args[3])
	check(err)
	start()
	proceed(uint64(before))
}

func start() {
	id := fmt.Sprint("p", len(processes)+1)
	c, err := cluster.Start(ctx, node.HostOptions{
		ID: raft.PeerID(id), Cluster: "golden", Dir: id, Transport: network.Transport(id + ":1"),
		ElectionTimeout: 300 * time.Millisecond,
	}, app, cluster.Options{Seeds: []string{"p1:1", "p2:1", "p3:1"}, Admit: autopilot.AdmitAll})
	check(err)
	processes = append(processes, c)
}

func write() {
	p1 := processes[0]
	until(func() error { return p1.Create(ctx, "saved") })
	add("saved", 1)
	for n := range p1.Host().Groups() {
		for _, p := range processes {
			until(func() error { return snapshot(p, n.Status().Group) })
		}
	}
	for _, name := range []string{"logged", "reused", "deleted"} {
		until(func() error { return p1.Create(ctx, name) })
		add(name, 1)
	}
	until(func() error { return post(p1, "/directory/snapshot") })

	start()
	until(func() error { return post(p1, "/cluster/drain?id=p4") })
	check(processes[2].Stop(ctx))
	for _, name := range []string{"reused", "deleted"} {
		until(func() error { return p1.Delete(ctx, name) })
	}
	until(func() error { return p1.Create(ctx, "reused") })
	for _, name := range tenants {
		add(name, 1)
		add(name, 2)
	}
}

func snapshot(p *cluster.Cluster, g raft.GroupID) error {
	n, runs := p.Host().Group(g)
	if !runs {
		return errors.New("the replica does not run yet")
	}
	if _, err := n.Read(ctx); err != nil {
		return err
	}
	_, err := n.Snapshot(ctx)
	return err
}

// proceed checks everything that the earlier runs have stored, and adds to it.
func proceed(before uint64) {
	last := 2 + before
	for _, p := range processes {
		var names []string
		until(func() (err error) { names, err = p.Groups(ctx); return err })
		check(expect(slices.Equal(names, tenants), "the tenants are %v", names))
		until(func() error {
			_, err := read.Do(ctx, p.Group("deleted"), "c")
			return expect(errors.Is(err, cluster.ErrNoGroup), "a read of a deleted tenant: %v", err)
		})
		for _, name := range tenants {
			var got Reading
			until(func() (err error) { got, err = read.Do(ctx, p.Group(name), "c"); return err })
			check(expect(got.Count == last, "%s has %+v, not %d", name, got, last))
		}
	}
	for _, name := range tenants {
		for n := range last + 1 { // all but the last are retries
			add(name, n+1)
		}
	}
	until(func() error { return processes[2].Create(ctx, "passing") })
	add("passing", 1)
	until(func() error { return processes[3].Delete(ctx, "passing") })

	for i, want := range []int{3, 3, 3, 0} {
		until(func() error {
			stored := slices.Collect(processes[i].Host().Stored())
			return expect(len(stored) == want, "p%d has the replicas %v", i+1, stored)
		})
	}
	for _, name := range tenants {
		until(func() error { return agree(name) })
	}
}

// agree compares the replicas of a tenant, some of which have restored a snapshot while others have replayed the log.
func agree(name string) error {
	for n := range processes[0].Host().Groups() {
		if strings.HasPrefix(string(n.Status().Group), name) {
			v, err := n.Verify(ctx)
			check(expect(len(v.Diverged)+len(v.Disputed) == 0, "the states of %s differ: %+v", name, v))
			return err
		}
	}
	return errors.New("p1 has no replica of " + name)
}

// add increments a tenant's counter to n, with an idempotency key that is the same in every run.
func add(name string, n uint64) {
	var got Reading
	until(func() (err error) {
		got, err = increment.Do(ctx, processes[0].Group(name), incrementOf("c"), typed.Key(fmt.Sprint(n)))
		return err
	})
	check(expect(got.Count == n, "increment %d of %s gives %+v", n, name, got))
	until(func() error {
		_, err := increment.Do(ctx, processes[0].Group(name), Increment{}, typed.Key("refused"))
		return expect(errors.Is(err, errNoName), "an increment without a name gives %v", err)
	})
}

func post(c *cluster.Cluster, path string) error {
	w := httptest.NewRecorder()
	admin.ClusterHandler(c, admin.WithAuthorize(func(*http.Request) error { return nil })).
		ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, path, nil))
	return expect(w.Code == http.StatusOK, "%s: %d %s", path, w.Code, w.Body)
}

// until repeats a step that an election may interrupt.
func until(step func() error) {
	for err := step(); err != nil; err = step() {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			check(err)
		}
	}
}

func expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func check(err error) {
	if err != nil {
		_ = log.Output(2, err.Error())
		os.Exit(1)
	}
}
