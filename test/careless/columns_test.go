package careless

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/table"
	"github.com/jraft-go/jraft/transport"
)

// column is one way to run the library.
type column struct {
	name string
	// start runs the program on a machine, with only the required options and the machine's logger.
	start func(*machine, transport.Transport, occasion) (program, error)
	traits
}

// traits says which mistakes can be made with a column.
type traits int

const (
	// takesTransport means that the program can be given a transport of this library.
	takesTransport traits = 1 << iota
	// opensPort means that the program can open its port for other members by itself.
	opensPort
	// isTyped means that the program is a [bookkeeper].
	isTyped
	isService
	oneGroup
	manyGroups
	// onlyWhenEmpty means that the program differs from another column only if it starts without data.
	onlyWhenEmpty
)

func (t traits) is(all traits) bool { return t&all == all }

// emptyStarts matches the mistakes that are about a start without data.
var emptyStarts = regexp.MustCompile(`^(nothing-set|volume|logs)`)

func (c *column) plays(m *mistake) bool {
	return c.is(m.needs) && (!c.is(onlyWhenEmpty) || emptyStarts.MatchString(m.name))
}

var columns = []column{
	{"node", startNode, takesTransport | oneGroup},
	{"host", startHost, takesTransport | manyGroups},
	{"host-with-peers", startHostWithPeers, takesTransport | manyGroups},
	{"pilot", startPilot, takesTransport | oneGroup},
	{"cluster", startCluster, takesTransport | isTyped | manyGroups},
	{"service", startService, takesTransport | opensPort | isTyped | isService | oneGroup},
	{"service-cluster", startClusterService, takesTransport | opensPort | isTyped | isService | manyGroups},
	{"hashicorp", startHashicorp, opensPort | oneGroup},
	{"hashicorp-bootstrapping", startBootstrappingHashicorp, onlyWhenEmpty | oneGroup},
}

// occasion says what the operator intends with a start.
type occasion int

const (
	// restart is every start but the first.
	restart occasion = iota
	// founding is a first start, at which the operator asks for a new group as the manual says.
	founding
	// unprepared is a first start by an operator who has not read the manual.
	unprepared
	// alone is the start of a service without seeds.
	alone
)

// program is a running process, as its clients and its operator see it.
type program interface {
	write(context.Context, table.Item) error
	// read returns the marks of all commands, by a read with the default options.
	read(context.Context) ([]string, error)
	backup(context.Context) ([]byte, error)
	// remove takes another machine out of the group.
	remove(context.Context, raft.PeerID) error
	// health returns the text that the process shows to an operator. The oracle only searches it for an explanation.
	health(context.Context) string
	stop(context.Context) error
}

// founder is a program whose group is created by a command, once the first processes run.
type founder interface{ found(context.Context) error }

// locator is a program whose operator gives a command after addresses have changed.
type locator interface{ locate(context.Context) error }

const (
	// clusterName is the same in all deployments, as it is if they run the same program.
	clusterName = "app"
	groupName   = "g"
)

var everybody = admin.WithAuthorize(func(*http.Request) error { return nil })

// member implements the calls of the programs that have a [node.Node]. The function returns that member, or why there is none.
type member func(context.Context) (*node.Node, error)

func memberOf(n *node.Node) member {
	return func(context.Context) (*node.Node, error) { return n, nil }
}

func (m member) write(ctx context.Context, i table.Item) error {
	n, err := m(ctx)
	if err == nil {
		_, err = n.Apply(ctx, table.EncodePlain(i))
	}
	return err
}

func (m member) read(ctx context.Context) ([]string, error) {
	n, err := m(ctx)
	if err != nil {
		return nil, err
	}
	return node.Query(ctx, n, func() ([]string, error) { return n.StateMachine().(*table.PlainLedger).Marks(), nil })
}

func (m member) backup(ctx context.Context) ([]byte, error) {
	var out bytes.Buffer
	n, err := m(ctx)
	if err == nil {
		_, err = n.Backup(ctx, &out)
	}
	return out.Bytes(), err
}

func (m member) remove(ctx context.Context, id raft.PeerID) error {
	n, err := m(ctx)
	if err == nil {
		_, err = n.ChangePeers(ctx, node.Remove(id))
	}
	return err
}

func (m member) health(ctx context.Context) string {
	n, err := m(ctx)
	if err != nil {
		return err.Error()
	}
	h := n.Health()
	return fmt.Sprint(h.Problems, h.Warnings)
}

type nodeProgram struct {
	member
	node *node.Node
}

func startNode(m *machine, link transport.Transport, why occasion) (program, error) {
	o := node.Options{ID: m.id, Dir: m.dir, Peers: m.peers(), StateMachine: table.NewPlainLedger(), Transport: link, Logger: m.logger}
	if why == founding && m == m.machines[0] {
		o.Bootstrap = node.BootstrapIfEmpty
	}
	n, err := node.Start(o)
	return nodeProgram{memberOf(n), n}, err
}

func (p nodeProgram) stop(ctx context.Context) error { return p.node.Stop(ctx) }

type pilotProgram struct {
	member
	pilot *autopilot.Pilot
}

func startPilot(m *machine, link transport.Transport, _ occasion) (program, error) {
	pilot, err := autopilot.Launch(context.Background(),
		node.Options{ID: m.id, Cluster: clusterName, Dir: m.dir, StateMachine: table.NewPlainLedger(), Transport: link, Logger: m.logger},
		autopilot.Options{Seeds: m.seeds(), Expect: voters, Admit: autopilot.AdmitAll})
	awaitMember := func(ctx context.Context) (*node.Node, error) {
		err := table.Await(ctx, func() error {
			if pilot.Node() == nil {
				return errors.New(pilot.Doing())
			}
			return nil
		})
		return pilot.Node(), err
	}
	return pilotProgram{awaitMember, pilot}, err
}

func (p pilotProgram) found(ctx context.Context) error { return p.pilot.Bootstrap(ctx) }
func (p pilotProgram) stop(ctx context.Context) error  { return p.pilot.Stop(ctx) }

func (p pilotProgram) health(ctx context.Context) string {
	return p.member.health(ctx) + " " + p.pilot.Doing()
}

type hostProgram struct {
	member
	http.Handler
	machine *machine
	host    *node.Host
}

// startHost runs the manual's program, which gives Peers only to a group that it creates.
func startHost(m *machine, link transport.Transport, why occasion) (program, error) {
	return runHost(m, link, why, why != restart)
}

// startHostWithPeers runs a program that starts its group at every start, with the peers of its settings.
func startHostWithPeers(m *machine, link transport.Transport, why occasion) (program, error) {
	return runHost(m, link, why, true)
}

func runHost(m *machine, link transport.Transport, why occasion, givesPeers bool) (program, error) {
	host, err := node.NewHost(node.HostOptions{ID: m.id, Cluster: clusterName, Dir: m.dir, Transport: link, Logger: m.logger})
	if err != nil {
		return nil, err
	}
	start := func(o node.Options) (*node.Node, error) {
		o.StateMachine = table.NewPlainLedger()
		return host.Start(o)
	}
	switch {
	case why == founding:
		_, err = start(node.Options{Group: groupName, Peers: m.peers(), Bootstrap: node.BootstrapIfEmpty})
	case givesPeers:
		_, err = start(node.Options{Group: groupName, Peers: m.peers()})
	default:
		for g := range host.Stored() {
			_, err = start(node.Options{Group: g})
		}
	}
	if err != nil {
		return nil, errors.Join(err, host.Stop(context.Background()))
	}
	find := func(context.Context) (*node.Node, error) {
		if n, ok := host.Group(groupName); ok {
			return n, nil
		}
		return nil, errors.New("the Host has no data of the group")
	}
	return hostProgram{find, admin.HostHandler(host, everybody, admin.WithReplicas(admin.Replicas{Start: start})), m, host}, nil
}

func (p hostProgram) stop(ctx context.Context) error { return p.host.Stop(ctx) }

func (p hostProgram) backup(ctx context.Context) ([]byte, error) {
	var out bytes.Buffer
	if err := p.host.Backup(ctx, &out); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// locate does what raftctl rebalance does.
func (p hostProgram) locate(ctx context.Context) error {
	c := placement.Cluster{Client: &http.Client{Transport: p.machine.admin()}}
	for _, m := range p.machine.running() {
		c.Addrs = append(c.Addrs, "http://"+string(m.id))
	}
	plan, err := c.Rebalance(ctx)
	if err != nil {
		return err
	}
	return c.Run(ctx, plan, nil)
}

type clusterProgram struct {
	typedCalls
	http.Handler
	machine *machine
	cluster *cluster.Cluster
}

func startCluster(m *machine, link transport.Transport, _ occasion) (program, error) {
	app := newBooksApp(m.deployment)
	c, err := cluster.Start(context.Background(), node.HostOptions{ID: m.id, Cluster: clusterName, Dir: m.dir, Transport: link, Logger: m.logger},
		app.App, cluster.Options{Seeds: m.seeds(), Admit: autopilot.AdmitAll})
	if err != nil {
		return nil, err
	}
	return clusterProgram{typedCalls{clusterBooks{app, c}}, admin.ClusterHandler(c, everybody), m, c}, nil
}

func (p clusterProgram) post(ctx context.Context, path string) ([]byte, error) {
	return p.machine.admin().Request(ctx, http.MethodPost, "http://"+string(p.machine.id)+path, nil)
}

func (p clusterProgram) found(ctx context.Context) error {
	if _, err := p.post(ctx, "/directory/bootstrap"); err != nil {
		return err
	}
	return p.cluster.Create(ctx, groupName)
}

type clusterBooks struct {
	app     booksApp
	cluster *cluster.Cluster
}

// place creates its group on demand, as a program with a group for each tenant does.
func (b clusterBooks) place(ctx context.Context, o order) error {
	_, err := b.app.apply.Do(ctx, b.cluster.Group(groupName), o)
	if errors.Is(err, cluster.ErrNoGroup) && b.cluster.Create(ctx, groupName) == nil {
		_, err = b.app.apply.Do(ctx, b.cluster.Group(groupName), o)
	}
	return err
}

// look takes a group that does not exist for an empty one.
func (b clusterBooks) look(ctx context.Context) (view, error) {
	v, err := b.app.view.Do(ctx, b.cluster.Group(groupName), struct{}{})
	if errors.Is(err, cluster.ErrNoGroup) {
		return view{}, nil
	}
	return v, err
}

// replicaGroup returns the ID of the group of a process's replica, which is the name with a tag. c may be nil.
func replicaGroup(c *cluster.Cluster) string {
	if c != nil {
		for stored := range c.Host().Stored() {
			return string(stored)
		}
	}
	return groupName
}

func (p clusterProgram) backup(ctx context.Context) ([]byte, error) {
	return p.post(ctx, "/backup?timeout=5s&group="+replicaGroup(p.cluster))
}

func (p clusterProgram) remove(ctx context.Context, id raft.PeerID) error {
	_, err := p.post(ctx, "/cluster/drain?id="+string(id))
	return err
}

func (p clusterProgram) health(ctx context.Context) string {
	h, err := p.cluster.Health(ctx)
	return fmt.Sprint(h.Problems, h.Warnings, err)
}

func (p clusterProgram) stop(ctx context.Context) error { return p.cluster.Stop(ctx) }
