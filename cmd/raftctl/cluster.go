package main

import (
	"context"
	"errors"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	clusterdir "github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
)

// lookTime is the timeout for requests that a process can answer only after querying all other processes of the
// cluster.
const lookTime = 30 * time.Second

// clusterClient talks to a whole cluster through one of its processes.
type clusterClient struct {
	// The embedded client has the address of one process, and selects no group.
	*client
	id string
}

// findCluster returns a client for the cluster at the first address that answers. It returns nil if that address does
// not belong to a cluster.
func (c *client) findCluster(ctx context.Context) *clusterClient {
	found, _ := c.askForCluster(ctx)
	return found
}

// askForCluster is like findCluster, but also returns an error if no address answers.
func (c *client) askForCluster(ctx context.Context) (found *clusterClient, silent error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		through *client
		status  adminjson.HostStatus
		err     error
	}
	answers := make(chan answer, len(c.addrs))
	for _, addr := range c.addrs {
		through := c.forGroup("", []string{addr})
		go func() {
			s, err := getJSON[adminjson.HostStatus](ctx, through, addr, "/status")
			answers <- answer{through, s, err}
		}()
	}
	for range c.addrs {
		switch a := <-answers; {
		case a.err != nil:
			silent = errors.Join(silent, a.err)
		case isCluster(a.through.addrs[0], &a.status):
			return &clusterClient{a.through, a.status.Cluster}, nil
		default:
			return nil, nil
		}
	}
	return nil, silent
}

// isCluster reports whether addr is the admin URL of a whole cluster. A URL ending in /~ID selects one process.
func isCluster(addr string, s *adminjson.HostStatus) bool {
	return s.Clustered && !strings.HasPrefix(path.Base(addr), "~")
}

// needCluster returns a client for the cluster at c's addresses. Unlike [client.findCluster], it returns an error if it
// finds no cluster.
func (c *client) needCluster(ctx context.Context) (*clusterClient, error) {
	switch found, silent := c.askForCluster(ctx); {
	case silent != nil:
		return nil, noAnswer(silent)
	case found == nil:
		return nil, failed(errors.New("this command is for a cluster, and the address is that of a "+
			"member or a Host"), "name an address of admin.ClusterHandler")
	default:
		return found, nil
	}
}

// forPaths returns a client whose addresses are addr followed by each of the paths.
func (c *client) forPaths(addr string, paths ...string) *client {
	one := c.forGroup("", nil)
	one.users = map[string]*url.Userinfo{}
	for _, p := range paths {
		one.addrs, one.users[addr+p] = append(one.addrs, addr+p), c.users[addr]
	}
	return one
}

// directories returns a client for the Raft group that stores the cluster's list of groups.
func (c *client) directories() *client {
	all := c.forPaths("")
	for _, addr := range c.addrs {
		addr, user := addr+"/directory", c.users[addr]
		all.addrs, all.users[addr] = append(all.addrs, addr), user
	}
	return all
}

// clusterOfDirectory derives the cluster's admin URL from r's URL. ok is false unless r belongs to the Raft group that
// stores the cluster's list of groups.
func clusterOfDirectory(r *replica) (addr string, ok bool) {
	addr, ok = strings.CutSuffix(r.host.addr, "/directory")
	return strings.TrimSuffix(addr, "/~"+string(r.host.ID)), ok && r.Group == clusterdir.GroupID
}

// awaitsBootstrap reports whether all reachable members are waiting to be bootstrapped. It polls, because a member
// needs a moment after startup to find that out.
func (c *client) awaitsBootstrap(ctx context.Context) (bool, error) {
	for end := time.Now().Add(answerTime); ; {
		v, err := c.look(ctx)
		if err != nil || slices.ContainsFunc(v.answers(), func(s *status) bool { return !s.Starting }) {
			return false, err
		}
		seeking := !slices.ContainsFunc(v.answers(), func(s *status) bool { return !s.Seeking })
		if seeking || time.Now().After(end) || !sleep(ctx, confirmPause) {
			return seeking, nil
		}
	}
}

// replicasOf returns a client for g's replicas. The client tries the leader first.
func (c *clusterClient) replicasOf(g adminjson.ClusterGroup) *client {
	var paths []string
	if g.Leader != "" {
		paths = append(paths, "/~"+string(g.Leader))
	}
	for _, id := range g.Replicas {
		if id != g.Leader {
			paths = append(paths, "/~"+string(id))
		}
	}
	one := c.forPaths(c.addrs[0], paths...)
	one.group, one.name = string(g.Group), raft.GroupID(g.Name)
	return one
}

func askCluster[T any](ctx context.Context, c *clusterClient, path string) (T, error) {
	answer, err := getJSONWithin[T](ctx, lookTime, c.client, c.addrs[0], path)
	if _, known := errors.AsType[*failure](err); err != nil && !known {
		err = noAnswer(err)
	}
	return answer, err
}

func (c *clusterClient) verdict(ctx context.Context) (adminjson.Cluster, error) {
	return askCluster[adminjson.Cluster](ctx, c, "/cluster")
}

// lookup returns the group with this name. If there is none, [isAbsent] is true for the error.
func (c *clusterClient) lookup(ctx context.Context, name string) (adminjson.ClusterGroup, error) {
	return askCluster[adminjson.ClusterGroup](ctx, c, "/cluster/group?name="+url.QueryEscape(name))
}

// groups returns all groups that pass a filter of /cluster/groups.
func (c *clusterClient) groups(
	ctx context.Context, filter url.Values,
) (all adminjson.ClusterGroups, err error) {
	all.Quorum, all.Groups = true, []adminjson.ClusterGroup{}
	filter.Set("limit", pageGroups)
	for {
		p, err := askCluster[adminjson.ClusterGroups](ctx, c, "/cluster/groups?"+filter.Encode())
		if err != nil {
			return all, err
		}
		all.Quorum, all.Groups = all.Quorum && p.Quorum, append(all.Groups, p.Groups...)
		all.Stages = p.Stages
		all.Total = len(all.Groups)
		if p.Next == "" {
			return all, nil
		}
		if p.Next <= filter.Get("after") || len(p.Groups) == 0 || all.Total > maxHostGroups {
			return all, failed(errors.New("the list of the groups does not end"),
				"see that a proxy forwards the URL's query parameters")
		}
		filter.Set("after", p.Next)
	}
}

// postChange sends a POST request to "/cluster/" + what, and checks that the response confirms the change.
func (c *clusterClient) postChange(ctx context.Context, what string, parameters url.Values) error {
	_, _, err := call(ctx, c.client,
		request{path: "/cluster/" + what, parameters: parameters, host: true},
		func(a adminjson.Done) bool { return a.Done })
	return err
}

func (c *clusterClient) create(ctx context.Context, name string) (adminjson.ClusterGroup, error) {
	g, _, err := call(ctx, c.client,
		request{path: "/cluster/create", parameters: url.Values{"name": {name}}, host: true},
		func(g adminjson.ClusterGroup) bool { return g.Name == name && len(g.Replicas) > 0 })
	return g, err
}

// resolvesGroup is the cobra annotation for commands that call [client.resolveGroup] themselves. For other commands,
// the --group flag is resolved before they run.
const resolvesGroup = "resolves-group"

// prepare sets up the client before cmd runs, and resolves --group unless cmd does so itself.
func (c *client) prepare(cmd *cobra.Command) error {
	if err := c.connect(); err != nil || cmd.Annotations[resolvesGroup] != "" {
		return err
	}
	return c.resolveGroup(cmd.Context())
}

// resolveGroup looks up the name given with --group in the cluster, and points the client at that group's replicas. It
// does nothing if the addresses don't belong to a cluster.
func (c *client) resolveGroup(ctx context.Context) error {
	if c.group == "" {
		return nil
	}
	cluster := c.findCluster(ctx)
	if cluster == nil {
		return nil
	}
	g, err := cluster.lookup(ctx, c.group)
	if err == nil {
		*c = *cluster.replicasOf(g)
	}
	return err
}
