package hangs

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

type counter struct{ N int }

func (c *counter) add(_ raft.Entry, n int) (int, error) {
	c.N += n
	return c.N, nil
}

var (
	app = typed.New[counter]()
	add = typed.Command(app, "add", (*counter).add)
)

// startProcess starts a cluster of one process, whose logger is blocked.
func startProcess(t *testing.T, link transport.Transport) (*cluster.Cluster, error) {
	return startLoggingTo(t, link, blockedHandler(t))
}

func startLoggingTo(t *testing.T, link transport.Transport, h slog.Handler) (*cluster.Cluster, error) {
	return cluster.Start(within(t, time.Minute),
		node.HostOptions{ID: "a", Cluster: clusterName, Dir: t.TempDir(), Transport: link, Logger: slog.New(h)},
		app, cluster.Options{Seeds: []string{link.Addr()}, Replicas: 1, Admit: autopilot.AdmitAll, Bootstrap: node.BootstrapIfEmpty})
}

func TestClusterWorksWhileItsLoggerIsBlocked(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		link := transport.NewNetwork(1).Transport("a:1")
		defer link.Close()
		c, err := startProcess(t, link)
		require.NoError(t, err)
		require.NoError(t, c.Create(within(t, time.Minute), "g"))
		_, err = add.Do(within(t, time.Minute), c.Group("g"), 1)
		require.NoError(t, err)

		time.Sleep(5 * time.Second)
		health := c.Host().Health()
		require.True(t, health.Ready)
		require.True(t, slices.ContainsFunc(health.Warnings, func(f node.HostFinding) bool { return f.Kind == "logger-blocked" }))
		require.NoError(t, c.Stop(within(t, time.Second)))
	})
}

// A program may exit as soon as its process has ended, for instance after a failure of its disk.
func TestSlowLoggerHasTheLastLinesWhenTheHostEndsTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := transport.NewNetwork(1).Transport("a:1")
		defer link.Close()
		out := newSlowLog()
		c, err := startLoggingTo(t, link, out)
		require.NoError(t, err)
		defer c.Stop(within(t, time.Minute))

		require.NoError(t, c.Host().Stop(within(t, time.Minute)))
		<-c.Done()

		require.Contains(t, out.text(), "host has stopped")
	})
}

// refusing is a transport that accepts a Host, but no further member.
type refusing struct {
	transport.Transport
	registered *atomic.Int32
}

func (r refusing) Register(m transport.Member, h transport.Handler) error {
	if r.registered.Add(1) > 1 {
		return transport.ErrUnreachable
	}
	return r.Transport.Register(m, h)
}

func TestFailedStartOfAClusterDoesNotWaitForABlockedLogger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := transport.NewNetwork(1).Transport("a:1")
		defer link.Close()
		_, err := startProcess(t, refusing{link, new(atomic.Int32)})
		require.ErrorIs(t, err, transport.ErrUnreachable)
	})
}
