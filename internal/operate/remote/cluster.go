package remote

import (
	"context"
	"errors"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	clusterdir "github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
)

// lookTime is the timeout for requests that a process can answer only after querying all other processes of the
// cluster.
const lookTime = 30 * time.Second

// ClusterClient talks to a whole cluster through one of its processes.
type ClusterClient struct {
	// The embedded client has the address of one process, and selects no group.
	*Client
	ID string
}

// FindCluster returns a client for the cluster at the first address that answers. It returns nil if that address does
// not belong to a cluster.
func (c *Client) FindCluster(ctx context.Context) *ClusterClient {
	found, _ := c.askForCluster(ctx)
	return found
}

// askForCluster is like findCluster, but also returns an error if no address answers.
func (c *Client) askForCluster(ctx context.Context) (found *ClusterClient, silent error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		through *Client
		status  adminjson.HostStatus
		err     error
	}
	answers := make(chan answer, len(c.addrs))
	for _, addr := range c.addrs {
		through := c.ForGroup("", []string{addr})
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
			return &ClusterClient{a.through, a.status.Cluster}, nil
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

// NeedCluster returns a client for the cluster at c's addresses. Unlike [Client.FindCluster], it returns an error if it
// finds no cluster.
func (c *Client) NeedCluster(ctx context.Context) (*ClusterClient, error) {
	switch found, silent := c.askForCluster(ctx); {
	case silent != nil:
		return nil, noAnswer(silent)
	case found == nil:
		return nil, Failed(errors.New("this command is for a cluster, and the address is that of a "+
			"member or a Host"), "name an address of admin.ClusterHandler")
	default:
		return found, nil
	}
}

// forPaths returns a client whose addresses are addr followed by each of the paths.
func (c *Client) forPaths(addr string, paths ...string) *Client {
	one := c.ForGroup("", nil)
	one.users = map[string]*url.Userinfo{}
	for _, p := range paths {
		one.addrs, one.users[addr+p] = append(one.addrs, addr+p), c.users[addr]
	}
	return one
}

// Directories returns a client for the Raft group that stores the cluster's list of groups.
func (c *Client) Directories() *Client {
	all := c.forPaths("")
	for _, addr := range c.addrs {
		addr, user := addr+"/directory", c.users[addr]
		all.addrs, all.users[addr] = append(all.addrs, addr), user
	}
	return all
}

// Processes returns a client with an address for each running process. The address of a cluster stands for all of the
// cluster's processes, and any other address is kept.
func (c *Client) Processes(ctx context.Context) *Client {
	reports := make([]adminjson.Cluster, len(c.addrs))
	var asked sync.WaitGroup
	for i, addr := range c.addrs {
		asked.Go(func() {
			if cluster := c.At(addr).FindCluster(ctx); cluster != nil {
				reports[i], _ = cluster.Verdict(ctx) // without a report, the address is kept
			}
		})
	}
	asked.Wait()
	all, listed := c.forPaths(""), map[[2]string]bool{}
	for i, addr := range c.addrs {
		if len(reports[i].Processes) == 0 {
			all.addrs, all.users[addr] = append(all.addrs, addr), c.users[addr]
		}
		for _, p := range reports[i].Processes {
			key, one := [2]string{reports[i].Cluster, string(p.ID)}, addr+"/~"+string(p.ID)
			if p.State == adminjson.Up && !listed[key] {
				listed[key] = true
				all.addrs, all.users[one] = append(all.addrs, one), c.users[addr]
			}
		}
	}
	return all
}

// clusterOfDirectory derives the cluster's admin URL from r's URL. ok is false unless r belongs to the Raft group that
// stores the cluster's list of groups.
func clusterOfDirectory(r *Replica) (addr string, ok bool) {
	addr, ok = strings.CutSuffix(r.host.addr, "/directory")
	return strings.TrimSuffix(addr, "/~"+string(r.host.ID)), ok && r.Group == clusterdir.GroupID
}

// AwaitsBootstrap reports whether all reachable members are waiting to be bootstrapped. It polls, because a member
// needs a moment after startup to find that out.
func (c *Client) AwaitsBootstrap(ctx context.Context) (bool, error) {
	for end := time.Now().Add(AnswerTime); ; {
		v, err := c.Look(ctx)
		if err != nil || slices.ContainsFunc(v.Answers(), func(s *Status) bool { return !s.Starting }) {
			return false, err
		}
		seeking := !slices.ContainsFunc(v.Answers(), func(s *Status) bool { return !s.Seeking })
		if seeking || time.Now().After(end) || !Sleep(ctx, ConfirmPause) {
			return seeking, nil
		}
	}
}

// ReplicasOf returns a client for g's replicas. The client tries the leader first.
func (c *ClusterClient) ReplicasOf(g adminjson.ClusterGroup) *Client {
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

func askCluster[T any](ctx context.Context, c *ClusterClient, path string) (T, error) {
	answer, err := getJSONWithin[T](ctx, lookTime, c.Client, c.addrs[0], path)
	if _, known := errors.AsType[*Failure](err); err != nil && !known {
		err = noAnswer(err)
	}
	return answer, err
}

// Verdict returns the cluster's own report on its processes and its health.
func (c *ClusterClient) Verdict(ctx context.Context) (adminjson.Cluster, error) {
	return askCluster[adminjson.Cluster](ctx, c, "/cluster")
}

// Lookup returns the group with this name. If there is none, [IsAbsent] is true for the error.
func (c *ClusterClient) Lookup(ctx context.Context, name string) (adminjson.ClusterGroup, error) {
	return askCluster[adminjson.ClusterGroup](ctx, c, "/cluster/group?name="+url.QueryEscape(name))
}

// Groups returns all groups that pass a filter of /cluster/groups.
func (c *ClusterClient) Groups(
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
			return all, Failed(errors.New("the list of the groups does not end"),
				"see that a proxy forwards the URL's query parameters")
		}
		filter.Set("after", p.Next)
	}
}

// PostChange sends a POST request to "/cluster/" + what, and checks that the response confirms the change.
func (c *ClusterClient) PostChange(ctx context.Context, what string, parameters url.Values) error {
	_, _, err := Call(ctx, c.Client,
		Request{Path: "/cluster/" + what, Parameters: parameters, Host: true},
		func(a adminjson.Done) bool { return a.Done })
	return err
}

// Create creates a group unless it exists, and returns the group.
func (c *ClusterClient) Create(ctx context.Context, name string) (adminjson.ClusterGroup, error) {
	g, _, err := Call(ctx, c.Client,
		Request{Path: "/cluster/create", Parameters: url.Values{"name": {name}}, Host: true},
		func(g adminjson.ClusterGroup) bool { return g.Name == name && len(g.Replicas) > 0 })
	return g, err
}

// ResolveGroup looks up the name of the selected group in the cluster, and points the client at that group's replicas. It
// does nothing if the addresses don't belong to a cluster.
func (c *Client) ResolveGroup(ctx context.Context) error {
	if c.group == "" {
		return nil
	}
	cluster := c.FindCluster(ctx)
	if cluster == nil {
		return nil
	}
	g, err := cluster.Lookup(ctx, c.group)
	if err == nil {
		*c = *cluster.ReplicasOf(g)
	}
	return err
}

// Life returns the random ID of the client's group, as the first member that knows it reports it. The result is empty if
// no member that answers knows the ID.
func (c *Client) Life(ctx context.Context) (string, error) {
	var silent []error
	for _, addr := range c.addrs {
		limited, cancel := context.WithTimeout(ctx, ReadTime)
		s, err := c.status(limited, addr)
		cancel()
		if err != nil {
			silent = append(silent, err)
		} else if s.Life != "" {
			return s.Life, nil
		}
	}
	if len(silent) == len(c.addrs) {
		return "", c.Unanswered(errors.Join(silent...))
	}
	return "", nil
}

// ClusterLife returns a unique ID for the cluster. It uses the random ID of the Raft group that stores the list of all
// groups, because that group outlives the others.
func (c *Client) ClusterLife(ctx context.Context) (uint64, error) {
	v, err := c.Directories().Look(ctx)
	if err != nil {
		return 0, err
	}
	life, err := strconv.ParseUint(v.Best().Life, 16, 64)
	for _, s := range v.Answers() {
		if err != nil || (s.Life != "" && s.Life != v.Best().Life) {
			return 0, Failed(errors.New("the processes don't all belong to one bootstrapped cluster"),
				"see raftctl members")
		}
	}
	return life, nil
}

// Serves reports whether clients can reach a group by its name.
func Serves(g adminjson.ClusterGroup) bool {
	return !slices.Contains([]string{adminjson.Creating, adminjson.Deleting, adminjson.Unlisted}, g.State)
}
