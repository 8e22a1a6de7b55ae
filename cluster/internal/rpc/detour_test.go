package rpc

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// letters is a Roster with a process for each letter.
type letters string

func (l letters) Peers() (peers []raft.Peer) {
	for _, id := range l {
		peer, _ := l.Find(raft.PeerID(id))
		peers = append(peers, peer)
	}
	return peers
}

func (letters) Find(id raft.PeerID) (raft.Peer, error) {
	return raft.Peer{ID: id, Addr: string(id) + ":1"}, nil
}

func (letters) Check(raft.Peer) error { return nil }
func (letters) Life() uint64          { return 1 }

// inFour runs a test with the processes a to d. Their service "who" replies with the sender that it sees.
func inFour(t *testing.T, test func(t *testing.T, net *transport.Network, all map[string]*process)) {
	synctest.Test(t, func(t *testing.T) {
		net, all, roster := transport.NewNetwork(1), map[string]*process{}, letters("abcd")
		for _, peer := range roster.Peers() {
			p := startWith(t, net.Transport(peer.Addr), peer.ID, patience, roster)
			p.ServeDetours(nil)
			p.Handle("who", Service{Serve: func(_ context.Context, from raft.PeerID, _ []byte) ([]byte, error) {
				return []byte(from), nil
			}})
			all[string(peer.ID)] = p
		}
		test(t, net, all)
	})
}

func TestCallsTakeADetourWhileTheLinkIsCut(t *testing.T) {
	for _, cut := range []transport.Link{{Cut: true}, {Drop: 1}} {
		inFour(t, func(t *testing.T, net *transport.Network, all map[string]*process) {
			sender := func() string {
				time.Sleep(3 * patience)
				reply, err := all["a"].Call(t.Context(), all["b"].peer, "who", nil)
				require.NoError(t, err)
				return string(reply)
			}
			setLinks(net, cut)
			first := sender()
			all[first].kill()
			require.ElementsMatch(t, []string{"c", "d"}, []string{first, sender()})

			setLinks(net, transport.Link{})
			sender()
			require.Equal(t, "a", sender())
			requireIdle(t, all["a"], all["b"], all["c"], all["d"])
		})
	}
}

func TestForwarderAuthorizesTheCaller(t *testing.T) {
	inFour(t, func(t *testing.T, net *transport.Network, all map[string]*process) {
		for _, p := range all {
			p.Handle("guarded", Service{Serve: echo, Allow: func(from raft.PeerID) error {
				if from == "a" {
					return raft.ErrNotAllowed
				}
				return nil
			}})
		}
		setLinks(net, transport.Link{Cut: true})
		err := <-all["a"].beginCall(t.Context(), all["b"], "guarded")
		require.ErrorIs(t, err, ErrNotServed)
		require.ErrorContains(t, err, raft.ErrNotAllowed.Error())
	})
}

func TestRequestIsServedAtMostOnceWhileLinksFail(t *testing.T) {
	inFour(t, func(t *testing.T, net *transport.Network, all map[string]*process) {
		var served sync.Map
		for _, p := range all {
			p.Handle("once", Service{Serve: func(_ context.Context, _ raft.PeerID, body []byte) ([]byte, error) {
				_, again := served.LoadOrStore(string(body), true)
				assert.False(t, again)
				time.Sleep(patience / 2)
				return nil, nil
			}})
		}
		random, peers := rand.New(rand.NewPCG(1, 0)), letters("abcd").Peers()
		links := []transport.Link{{Cut: true}, {Drop: 1}, {}, {}, {DelayMax: oneWay}, {DelayMax: patience / 4}, {}, {}}
		var calls sync.WaitGroup
		errs := make([]error, 500)
		for i := range errs {
			net.SetLink(peers[random.IntN(4)].Addr, peers[random.IntN(4)].Addr, links[random.IntN(len(links))])
			calls.Go(func() { _, errs[i] = all["a"].Call(t.Context(), all["b"].peer, "once", []byte(strconv.Itoa(i))) })
			time.Sleep(patience / 5)
		}
		calls.Wait()
		for i, err := range errs {
			if _, ran := served.Load(strconv.Itoa(i)); !errors.Is(err, ErrNoAnswer) {
				require.Equal(t, err == nil, ran, "request %d: %v", i, err)
			}
		}
	})
}

func TestForwardFormat(t *testing.T) {
	require.Equal(t, "\x02n2\x04echobody", string(encodeForward("n2", "echo", []byte("body"))))
}

func FuzzForward(f *testing.F) {
	f.Add(encodeForward("n2", "echo", []byte("body")))
	f.Fuzz(func(t *testing.T, b []byte) {
		if to, service, body, err := decodeForward(b); err == nil {
			againTo, againService, again, err := decodeForward(encodeForward(to, service, body))
			require.NoError(t, err)
			require.Equal(t, to, againTo)
			require.Equal(t, service, againService)
			require.Equal(t, body, again)
		}
	})
}
