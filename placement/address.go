package placement

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// readdress stores a member's new address, and waits until the leader reaches the member there.
func (j *job) readdress(ctx context.Context, g *balance.Group, id raft.PeerID) (bool, error) {
	if j.processes[id] == nil {
		return false, fmt.Errorf("%s is not among the processes that answer", id)
	}
	if stored, err := j.storeAddresses(ctx, g, j.planned(balance.StepAddress)); !stored {
		return false, err
	}
	if g.Down(id) && !j.planned(balance.StepStart)(id) {
		return false, g.CheckTarget(id)
	}
	return true, nil
}

// planned returns a function that reports whether a process is the target of a remaining step of the given kind.
func (j *job) planned(kind string) func(raft.PeerID) bool {
	return func(id raft.PeerID) bool {
		return slices.ContainsFunc(j.steps, func(s Step) bool { return s.Kind == kind && s.To == id })
	}
}

// storeAddresses writes the moved members' new addresses to the configuration. It uses a single change, because members
// may have swapped addresses. It returns true if nothing needed updating.
func (j *job) storeAddresses(
	ctx context.Context, g *balance.Group, moved func(raft.PeerID) bool,
) (bool, error) {
	addrs := addressesToStore(j.processes, g, moved)
	if len(addrs) == 0 {
		return true, nil
	}
	j.phase("changing the address")
	return false, j.change(ctx, g, url.Values{"addr": addrs})
}

// addressesToStore returns the current addresses of g's moved members, each in the form id=address.
func addressesToStore(processes balance.Cluster, g *balance.Group, moved func(raft.PeerID) bool) (addrs []string) {
	for _, m := range g.Members {
		// A member whose stored address is avoided may already work at its new one. It is then not down, and the leader
		// lists it as moved only after its next search.
		isAvoided := slices.Contains(g.Avoided, m.ID)
		// Include other members that have moved, unless their new address is still taken, which would fail the change.
		also := (isAvoided || slices.Contains(g.Moved, m.ID) || m.Incoming()) && processes.Predecessor(g, m.ID) == ""
		if p := processes[m.ID]; p != nil && (p.Addr != m.Addr || isAvoided) && (moved(m.ID) || also) {
			addrs = append(addrs, string(m.ID)+"="+p.Addr)
		}
	}
	return addrs
}

// locate repairs a group that has no leader because its members' addresses have changed. It sends all replicas the new
// addresses until they elect a leader. It then replaces the unreachable addresses in the configuration. Working
// addresses stay, because they may be DNS names.
func (j *job) locate(ctx context.Context) (bool, error) {
	g, err := j.inspect(ctx)
	if err != nil {
		hints := url.Values{}
		for _, id := range j.contacts {
			hints.Add("member", string(id)+"="+j.processes[id].Addr)
		}
		// Send the addresses to every replica. Ignore errors: a majority is enough to elect a leader, and the caller
		// retries until there is one.
		for _, id := range j.contacts {
			_ = j.post(ctx, id, "placement/locate", hints, &struct{}{})
		}
		return false, err
	}
	if len(g.Unconfirmed) > 0 {
		return false, temporary{fmt.Errorf("%s was not seen to work yet", g.Unconfirmed[0])}
	}
	return j.storeAddresses(ctx, g, g.Down)
}
