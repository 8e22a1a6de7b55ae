package service

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// twoAndAWitness returns the settings of two full members and a witness, without seeds or peers.
func twoAndAWitness(t *testing.T) []*Config {
	const timeout = "--election-timeout=300ms"
	return []*Config{
		onLoopback(t, timeout, "--id=a"), onLoopback(t, timeout, "--id=b"),
		onLoopback(t, timeout, "--id=tie", "--witness"),
	}
}

// awaitDeposit deposits once, and requires the balance after that.
func awaitDeposit(t *testing.T, url, balance string) {
	t.Helper()
	var a answer
	launch.Await(t, "a deposit succeeds", func() error {
		a = ask("POST", url+"/deposit/1?key="+balance)
		if a.status != http.StatusOK {
			return errors.New(a.body)
		}
		return nil
	})
	require.Equal(t, balance, a.body)
}

func TestTwoMachinesAndAWitness(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for name, connect := range map[string]func(c *Config, all []*Config){
		"seeds": func(c *Config, all []*Config) {
			c.Autopilot.Seeds = []string{all[0].Addr, all[1].Addr}
		},
		"peers": func(c *Config, all []*Config) {
			c.Node.Peers = []raft.Peer{{ID: "a", Addr: all[0].Addr}, {ID: "b", Addr: all[1].Addr},
				{ID: "tie", Addr: all[2].Addr, Priority: raft.Witness}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all := twoAndAWitness(t)
			var urls [3]string
			var stops [3]func()
			for _, i := range []int{2, 0, 1} {
				connect(all[i], all)
				urls[i], stops[i] = runBank(t, all[i])
			}
			a, b, tie := urls[0], urls[1], urls[2]
			if name == "seeds" {
				require.Equal(t, 200, ask("POST", tie+"/raft/bootstrap").status)
			}
			awaitReady := func() {
				for _, url := range urls {
					awaitStatus(t, 200, url+"/raft/readyz?witness=true")
				}
			}
			awaitReady()
			awaitDeposit(t, a, "1")
			awaitStatus(t, 200, b+"/audit") // the witness does not hold the version back

			require.Equal(t, 200, ask("GET", tie+"/raft/healthz").status)
			require.Equal(t, 503, ask("GET", tie+"/raft/readyz").status)
			require.Equal(t, answer{503, `{"error":"this member is a witness, which has no state and ` +
				`serves no clients","changed":"no","next":"repeat the request on another member"}`, true},
				ask("GET", tie+"/audit"))

			// Each write is missed by the member that is down, which must then do without the next one.
			for i, balance := range []string{"2", "3", "4"} {
				stops[i]()
				awaitDeposit(t, []string{b, a, a}[i], balance)
				_, stops[i] = runBank(t, all[i])
				awaitReady()
			}

			// Only the witness and a have this write when a stops.
			stops[1]()
			awaitDeposit(t, a, "5")
			stops[0]()
			runBank(t, all[1])
			awaitDeposit(t, b, "6")

			stops[2]()
			all[2].Node.Witness, all[2].Node.Peers = false, nil
			all[2].Node.Bootstrap = node.BootstrapNever
			err := Run(t.Context(), all[2], bank, bankRoutes)
			require.ErrorContains(t, err, "start it as a witness")
			require.Equal(t, exitConfig, ExitCode(err))
		})
	}
}

func TestAWitnessRunsNothingOfTheProgram(t *testing.T) {
	t.Parallel()
	c := onLoopback(t, "--id=tie", "--witness")
	c.Node.Bootstrap = node.BootstrapNever
	ended := make(chan error)
	t.Cleanup(func() { require.NoError(t, <-ended) })
	go func() {
		ended <- Run(t.Context(), c, bank, func(*node.Node, *http.ServeMux) { t.Error("routes") })
	}()
	launch.Await(t, "it waits to be added", func() error {
		if a := ask("GET", "http://"+c.HTTP+"/raft/readyz?witness=true"); a.status != 503 ||
			!strings.Contains(a.body, "has not been added") {
			return errors.New(a.body)
		}
		return nil
	})
}

func TestWitnessSettings(t *testing.T) {
	limit := func(args ...string) int64 {
		c := parse(t, append(args, "--id=x", "--dir=x", "--seeds=127.0.0.1:1")...)
		require.NoError(t, c.complete())
		return c.Node.Snapshot.CatchUpBytes
	}
	require.Zero(t, limit("--witness-limit=9GiB"), "full members may share the witness's settings")
	t.Setenv("JOB_QUEUE_WITNESS", "yes")
	require.EqualValues(t, int64(9<<30), limit("--witness-limit=9GiB"))
	require.Negative(t, limit("--witness-limit=0"))
	require.Zero(t, limit())

	refused := func(why string, err error) {
		t.Helper()
		require.ErrorContains(t, err, why)
		require.Equal(t, exitConfig, ExitCode(err))
	}
	refused("can't be a group of one", Run(t.Context(), onLoopback(t), bank, bankRoutes))
	c := onLoopback(t, "--id=tie", "--voters=1")
	c.Autopilot.Seeds = []string{c.Addr}
	refused("needs two full voters", Run(t.Context(), c, bank, bankRoutes))
	refused("a cluster can't have a witness",
		RunCluster(t.Context(), c, bank, func(*cluster.Cluster, *http.ServeMux) {}))
	t.Setenv(statefulSetVariable, "true")
	refused("outside the StatefulSet", Run(t.Context(), c, bank, bankRoutes))
}
