package tenants

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
)

var seed = flag.Uint64("seed", rand.Uint64N(1e9), "decides the victims and the clients' requests")

func TestLongCluster(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("runs six processes for about a minute: set JRAFT_LONG=1")
	}
	launch.NeedSignals(t)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("replay: JRAFT_LONG=1 go -C test test ./tenants -v -run TestLongCluster -seed %d", *seed)
		}
	})
	s, dice := newSite(t), rand.New(rand.NewPCG(*seed, 1<<32))
	for _, zone := range []string{"east", "north", "west", "east", "north"} {
		s.start(zone)
	}
	s.await("the cluster is bootstrapped", func() error {
		_, err := ask[struct{}](s, s.running()[0], "POST", "/raft/directory/bootstrap")
		return err
	})
	s.await("all processes are ready", func() error { return s.checkTenants(nil) })
	victims := s.running()
	dice.Shuffle(len(victims), func(i, j int) { victims[i], victims[j] = victims[j], victims[i] })
	dead, sleeper := victims[0], victims[1]
	load := startClients(s, sleeper)
	load.awaitService("at first", s.running())
	s.await("the replicas are in place", s.checkPlacement)

	t.Logf("killing %s in %s for good", dead.id, dead.zone)
	s.kill(dead)
	load.awaitService("without "+string(dead.id), s.running())
	s.await("the lost replicas are rebuilt", s.checkPlacement)

	t.Log("starting n6 in west") // that zone has had only one process, which may be the dead one
	s.start("west")
	load.awaitService("with n6", s.running())
	s.await("n6 has its share", s.checkPlacement)

	t.Logf("freezing %s in %s", sleeper.id, sleeper.zone)
	sleeper.Freeze()
	load.frozen.Store(true)
	load.awaitService("while "+string(sleeper.id)+" is frozen",
		slices.DeleteFunc(s.running(), func(p *process) bool { return p == sleeper }))
	sleeper.Thaw()
	load.frozen.Store(false)
	load.awaitService("after the thaw", s.running())

	load.stop()
	for _, name := range slices.Concat(lasting, passing) {
		load.client(0).do(name, request{verb: list})
	}
	s.await("only the lasting tenants are left", func() error { return s.checkTenants(lasting) })
	s.await("their replicas are in place, and no others", s.checkEnd)
	s.stopAndCheckDisks()

	operations := 0
	for name, history := range load.histories {
		require.NoError(t, check(history, ""), name)
		operations += len(history)
	}
	t.Logf("%d operations on %d names are linearizable", operations, len(load.histories))
}

// checkTenants returns an error unless each process lists exactly these tenants.
func (s *site) checkTenants(want []string) error {
	for _, p := range s.running() {
		names, err := ask[[]string](s, p, "GET", "/tenants")
		if err != nil {
			return err
		}
		if !slices.Equal(names, want) {
			return fmt.Errorf("%s lists the tenants %v", p.id, names)
		}
	}
	return nil
}
