package hangs

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var withLoad = flag.Bool("load", false, "also fill the queues of the member whose function hangs")

// A cause makes the member m call a function. It does not wait for m, which may hang in that function.
type cause func(g *group, m *member)

func commands(g *group, _ *member) {
	for _, m := range g.members {
		go m.Apply(within(g.t, 5*time.Second), command)
	}
}

func submissions(g *group, m *member) {
	m.Submit(command, func(node.Result, error) { m.pass("Submit's callback") })
}

func tracedCommand(g *group, m *member) {
	go m.Apply(node.WithTrace(within(g.t, 5*time.Second), func(context.Context, node.Call) { m.pass("WithTrace") }), command)
}

func query(g *group, m *member) {
	go node.Query(within(g.t, 5*time.Second), m.Node, func() (int, error) {
		m.pass("Query's function")
		return 0, nil
	})
}

func observedEvents(g *group, m *member) {
	go func() {
		for range m.Events(within(g.t, time.Hour)) {
			m.pass("the loop over Events")
		}
	}()
	time.Sleep(time.Second)
	transfer(g, m)
}

func ownSnapshot(g *group, m *member) { go m.Snapshot(within(g.t, 5*time.Second)) }
func comparison(g *group, m *member)  { go m.Verify(within(g.t, 5*time.Second)) }
func reconnects(g *group, _ *member)  { g.wires.reset() }

// transfer makes m gain or lose the leadership. A follower asks for that.
func transfer(g *group, m *member) {
	leader, followers := g.roles()
	if m == leader {
		m = followers[0]
	}
	go m.TransferLeadership(within(g.t, 5*time.Second), m.peer.ID)
}

func change(g *group, _ *member) {
	leader, _ := g.roles()
	go leader.ChangePeers(within(g.t, 5*time.Second), node.AddLearner(raft.Peer{ID: "absent", Addr: "127.0.0.1:4"}))
}

// otherAddress gives a follower other than m another address, at which it answers too.
func otherAddress(g *group, m *member) {
	leader, followers := g.roles()
	moved := followers[0]
	if moved == m {
		moved = followers[1]
	}
	l, _ := g.wires.listeners.Load(moved.peer.Addr)
	g.wires.listeners.Store("127.0.0.1:5", l)
	go leader.ChangePeers(within(g.t, 5*time.Second), node.SetAddr(moved.peer.ID, "127.0.0.1:5"))
}

// catchUp restarts a follower that has missed commands: m, unless m leads. With compacts, that follower needs a snapshot.
func catchUp(compacts bool) cause {
	return func(g *group, m *member) {
		leader, followers := g.roles()
		if m == leader {
			m = followers[0]
		}
		m.stop()
		for range 3 {
			time.Sleep(5 * time.Second)
			_, _ = leader.Apply(within(g.t, 5*time.Second), make([]byte, 3<<20))
			if compacts {
				_, _ = leader.Snapshot(within(g.t, 5*time.Second))
			}
		}
		m.start()
		m.isBehind = true
	}
}

// The roles in which a member calls a function.
var (
	asLeader   = []node.Role{node.Leader}
	asFollower = []node.Role{node.Follower}
	inAnyRole  = []node.Role{node.Leader, node.Follower}
)

// functions lists what a running member and its transport call in a program, apart from the logger's method Handle.
var functions = []struct {
	name  string
	cause cause
	roles []node.Role
	// ofNetwork is set if the function is to be tried with both transports, and with TLS.
	ofNetwork bool
}{
	{"Handler.Enabled", transfer, inAnyRole, false},
	{"Handler.WithAttrs", transfer, asLeader, false},
	{"Options.Authorize", transfer, asLeader, false},
	{"Submit's callback", submissions, inAnyRole, false},
	{"WithTrace", tracedCommand, inAnyRole, false},
	{"Query's function", query, inAnyRole, false},
	{"the loop over Events", observedEvents, inAnyRole, false},

	{"StateMachine.Apply", commands, inAnyRole, false},
	{"StateMachine.Snapshot", ownSnapshot, inAnyRole, false},
	{"StateMachine.Restore", catchUp(true), asFollower, false},
	{"Saver.Save", ownSnapshot, inAnyRole, false},
	{"Saver.Release", ownSnapshot, inAnyRole, false},
	{"Digester.Digest", comparison, inAnyRole, false},
	{"OnLeaderStart", transfer, asFollower, false},
	{"OnLeaderStop", transfer, asLeader, false},
	{"OnConfiguration", change, inAnyRole, false},

	{"Store.Write", commands, inAnyRole, false},
	{"Store.Room", commands, inAnyRole, false},
	{"Store.Check", commands, inAnyRole, false},
	{"Store.Read", catchUp(false), asLeader, false},
	{"Snapshots.Create", ownSnapshot, inAnyRole, false},
	{"Snapshots.Newest", ownSnapshot, inAnyRole, false},
	{"Snapshots.Collect", ownSnapshot, inAnyRole, false},
	{"Snapshots.Install", catchUp(true), asFollower, false},
	{"Snapshots.Serve", catchUp(true), asLeader, false},

	{"Transport.Send", commands, inAnyRole, false},
	{"Transport.Call", transfer, asFollower, false},
	{"Connector.KeepConnected", otherAddress, inAnyRole, false},
	{"Diagnoser.PeerError", change, asLeader, false},

	{"WithDialer", reconnects, inAnyRole, true},
	{"Listener.Accept", reconnects, inAnyRole, true},
	{"Conn.Write", commands, inAnyRole, true},
	{"Conn.Write of entries", commands, inAnyRole, true},
	{"Conn.Close", reconnects, inAnyRole, true},
	{"WithTLSFunc", reconnects, inAnyRole, true},
	{"WithIdentity", reconnects, inAnyRole, true},
	{"GetCertificate", reconnects, inAnyRole, true},
	{"GetClientCertificate", reconnects, inAnyRole, true},
	{"VerifyConnection", reconnects, inAnyRole, true},
	{"gRPC server interceptor", reconnects, inAnyRole, false},
	{"gRPC client interceptor", reconnects, inAnyRole, false},
}

func TestHungFunctionStopsOnlyItsMember(t *testing.T) {
	slow.Test(t)
	for _, f := range functions {
		setups := []setup{{}}
		if f.ofNetwork {
			setups = []setup{{tls: true}, {tls: true, grpc: true}}
		}
		if strings.HasPrefix(f.name, "gRPC") {
			setups = []setup{{grpc: true}}
		}
		for _, s := range setups {
			for _, role := range f.roles {
				bubble.Run(t, fmt.Sprintf("%s/%v/grpc=%t", f.name, role, s.grpc), func(t *testing.T) {
					g := startGroup(t, s)
					hung, followers := g.roles()
					if role == node.Follower {
						hung = followers[0]
					}

					hung.block(f.name)
					f.cause(g, hung)
					time.Sleep(15 * time.Second)

					require.True(t, hung.wasReached(), "the function was not called")
					// A follower that needs the leader's hung store to catch up applies nothing, but the group goes on.
					others := slices.DeleteFunc(g.except(hung), func(m *member) bool { return m.isBehind })
					g.requireCommits(others...)
					if *withLoad {
						g.requireLoad(others[0])
					}
					for _, m := range others {
						_, err := m.Read(within(t, time.Minute))
						require.NoError(t, err)
					}
				})
			}
		}
	}
}

// The autopilot's functions hang on all machines, while a further machine tries to join.
func TestHungFunctionOfTheAutopilotStopsNoMember(t *testing.T) {
	slow.Test(t)
	for _, function := range []string{"Admit", "LookupHost"} {
		bubble.Run(t, function, func(t *testing.T) {
			network, hanging := transport.NewNetwork(1), newGate()
			o := autopilot.Options{
				SeedName: "seeds:1", Expect: 3,
				Admit: func(autopilot.Applicant) error { hanging.pass("Admit"); return nil },
				LookupHost: func(context.Context, string) ([]string, error) {
					hanging.pass("LookupHost")
					return []string{"n0", "n1", "n2"}, nil
				},
			}
			log := slog.New(slog.DiscardHandler)
			var pilots []*autopilot.Pilot
			for i := range 3 {
				pilots = append(pilots, launchPilot(t, network, i, log, o))
			}
			time.Sleep(10 * time.Second)

			hanging.block(function)
			defer hanging.release()
			launchPilot(t, network, 3, log, o)
			time.Sleep(time.Minute)

			require.True(t, hanging.wasReached())
			for _, p := range pilots {
				_, err := p.Node().Apply(within(t, time.Second), command)
				require.NoError(t, err)
			}
		})
	}
}

// launchPilot launches the machine with the number i, and stops it when the test ends.
func launchPilot(t *testing.T, network *transport.Network, i int, log *slog.Logger, o autopilot.Options) *autopilot.Pilot {
	id := fmt.Sprint("n", i)
	link := network.Transport(id + ":1")
	p, err := autopilot.Launch(t.Context(), node.Options{
		ID: raft.PeerID(id), Dir: t.TempDir(), StateMachine: &machine{newGate()}, Transport: link, Logger: log,
	}, o)
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, p.Stop(within(t, time.Minute)))
		require.NoError(t, link.Close())
	})
	return p
}
