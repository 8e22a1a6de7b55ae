package mesh_test

import (
	"crypto/tls"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// end is a transport with one member, which counts what it is told.
type end struct {
	*Transport
	meshtest.Inbox
	resets, breaks, progress atomic.Int64
}

func (e *end) StreamReset(raft.PeerID)  { e.resets.Add(1) }
func (e *end) StreamBroken(raft.PeerID) { e.breaks.Add(1) }
func (e *end) Delivering(raft.PeerID)   { e.progress.Add(1) }

// link returns the members A and B, which stay connected. A has sent a heartbeat and an entry.
func (w *wan) link(optionsOfA ...mesh.Option) (a, b *end) {
	start := func(id, other raft.PeerID, o ...mesh.Option) *end {
		e := &end{Transport: w.open(id, o...)}
		require.NoError(w.t, e.Register(transport.Member{Cluster: "c", Group: "g", ID: id}, e))
		e.KeepConnected("g", []raft.Peer{{ID: other, Addr: wanAddr(other)}})
		return e
	}
	a, b = start("A", "B", optionsOfA...), start("B", "A")
	a.Send(wanAddr("B"), append(meshtest.Heartbeat(1), meshtest.Bulk(10_000)...))
	time.Sleep(2 * time.Second)
	require.Len(w.t, b.Messages(), 2)
	return a, b
}

func (e *end) failures() uint64 { return e.Stats().Peers[wanAddr("B")].Failures }

func TestResetOfALivePeerIsNotReportedAsBroken(t *testing.T) {
	slow.Test(t)
	onWAN(t, 150*time.Millisecond, func(t *testing.T, w *wan) {
		_, b := w.link()
		w.Reset("A")
		time.Sleep(10 * time.Second)
		require.EqualValues(t, 1, b.resets.Load())
		require.Zero(t, b.breaks.Load())
		require.Len(t, w.Conns("B", "A"), 2, "the probe is closed")
	})
}

func TestDeathBehindAProxyIsReportedAfterOneRoundTrip(t *testing.T) {
	onWAN(t, 150*time.Millisecond, func(t *testing.T, w *wan) {
		a, b := w.link()
		require.NoError(t, a.Close())
		time.Sleep(w.roundTrip/2 + w.roundTrip + time.Millisecond)
		require.Positive(t, b.breaks.Load())
	})
}

func TestResetOfASilentPeerIsReportedAsBroken(t *testing.T) {
	onWAN(t, 150*time.Millisecond, func(t *testing.T, w *wan) {
		_, b := w.link()
		w.Hold("A", "B")
		w.Reset("A")
		time.Sleep(3 * time.Second)
		require.Positive(t, b.breaks.Load())
	})
}

func TestLostBulkConnectionIsNoticed(t *testing.T) {
	onWAN(t, 150*time.Millisecond, func(t *testing.T, w *wan) {
		a, b := w.link()
		for i, silent := range []string{"A", "B"} {
			w.bulkConn("A", "B").Hold(silent)
			time.Sleep(3*time.Second + w.roundTrip)
			require.EqualValues(t, i+1, a.failures())
			w.Heal()
			a.Send(wanAddr("B"), meshtest.Bulk(10_000))
			time.Sleep(time.Second)
			require.Len(t, b.Messages(), 3+i)
		}
		require.Zero(t, a.progress.Load()+b.resets.Load()+b.breaks.Load())
	})
}

// A stream that was lost with large frames in it might have been slow. The next one shows that the
// link is not.
func TestBusyBulkConnectionIsLostTwice(t *testing.T) {
	onWAN(t, 150*time.Millisecond, func(t *testing.T, w *wan) {
		a, _ := w.link()
		for i := range 2 {
			for range 6 {
				a.Send(wanAddr("B"), meshtest.Bulk(40<<10))
				time.Sleep(time.Second)
			}
			w.bulkConn("A", "B").Hold("A")
			time.Sleep(3*time.Second + w.roundTrip)
			require.EqualValues(t, i+1, a.failures())
			w.Heal()
		}
	})
}

func TestSlowLargeMessagesReportProgress(t *testing.T) {
	slow.Test(t)
	onWAN(t, 150*time.Millisecond, func(t *testing.T, w *wan) {
		a, b := w.link()
		w.SetUplink("A", 30<<10)
		for range 2 {
			a.Send(wanAddr("B"), meshtest.Bulk(520<<10)) // 17 s each
		}
		for range 17 {
			time.Sleep(2 * time.Second)
			require.Positive(t, a.progress.Swap(0))
		}
		time.Sleep(2 * time.Second)
		require.Len(t, b.Messages(), 4)

		for range 100 { // small frames, behind which pings wait, too
			a.Send(wanAddr("B"), meshtest.Bulk(3<<10))
			time.Sleep(time.Millisecond)
		}
		time.Sleep(12 * time.Second)
		require.Len(t, b.Messages(), 104)
		require.Zero(t, a.failures())
	})
}

func TestOneMessageMayTakeMinutes(t *testing.T) {
	betweenRegions(t, func(t *testing.T, w *wan) {
		a, b := w.link()
		a.KeepConnected("g", nil)
		w.SetUplink("A", 64_000/8)
		a.Send(wanAddr("B"), meshtest.Bulk(1<<20))
		time.Sleep(30 * time.Second)
		require.Positive(t, a.failures(), "at first, so slow a link looks dead")
		a.Send(wanAddr("B"), meshtest.Bulk(1<<20))
		time.Sleep(140 * time.Second)
		require.Len(t, b.Messages(), 3)
		a.KeepConnected("g", []raft.Peer{{ID: "B", Addr: wanAddr("B")}})
		for range 2 {
			a.Send(wanAddr("B"), meshtest.Bulk(64<<10))
			time.Sleep(20 * time.Second)
		}
		require.Len(t, b.Messages(), 5, "timely pongs in between don't prove the link fast")
	})
}

// As on a path that drops large packets: each new connection works until it has to carry one.
func TestLostLargeFramesReportNoProgress(t *testing.T) {
	slow.Test(t)
	onWAN(t, 150*time.Millisecond, func(t *testing.T, w *wan) {
		a, _ := w.link()
		for range 2 {
			a.progress.Store(0)
			w.bulkConn("A", "B").Hold("A")
			a.Send(wanAddr("B"), meshtest.Bulk(100<<10))
			time.Sleep(17 * time.Second)
			w.Heal()
			a.Send(wanAddr("B"), meshtest.Bulk(10_000))
			time.Sleep(1500 * time.Millisecond)
		}
		require.EqualValues(t, 2, a.failures())
		require.Zero(t, a.progress.Load())
	})
}

func TestKeptPeersStayConnected(t *testing.T) {
	slow.Test(t)
	onWAN(t, 150*time.Millisecond, func(t *testing.T, w *wan) {
		a, _ := w.link()
		w.Reset("A")
		time.Sleep(70 * time.Second)
		require.Len(t, w.Conns("A", "B"), 2)
		a.Unregister("g")
		time.Sleep(2 * time.Second)
		require.Empty(t, w.Conns("A", "B"))
	})
}

func TestPeerErrorReportsTheStreamForEntries(t *testing.T) {
	slow.Test(t)
	onWAN(t, 150*time.Millisecond, func(t *testing.T, w *wan) {
		var refuse atomic.Bool
		a, _ := w.link(func(o *mesh.Options) {
			current := o.TLS
			o.TLS = func() (server, client *tls.Config, err error) {
				if refuse.Load() {
					return nil, nil, errors.New("no route")
				}
				return current()
			}
		})
		a.KeepConnected("g", nil)
		refuse.Store(true)
		w.bulkConn("A", "B").Reset()
		time.Sleep(5 * time.Second)
		require.Regexp(t, "^the stream for entries is down: .*no route", a.PeerError(wanAddr("B")))
		refuse.Store(false)
		time.Sleep(2 * time.Second)
		require.NoError(t, a.PeerError(wanAddr("B")), "although there was nothing to send")
	})
}
