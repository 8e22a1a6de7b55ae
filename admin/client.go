package admin

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Client operates a group from outside, through the admin API of its members. It finds the members, sends each change to the
// leader, and has the same rules and the same health check as raftctl:
//
//	c := &admin.Client{Addrs: []string{"https://10.0.0.1:8080/raft"}, Password: password}
//	err := c.ChangePeers(ctx, node.Add(n4), node.Remove("n3"))
//
// If the members have the label [URLLabel], one address is enough. The client remembers the members that each call finds, so
// it keeps working after all of Addrs have been replaced. But a group learns a member's label only after it has joined, so
// replace one member at a time, or add the new ones as learners first. Without the label, Addrs must list all members, and
// may list future ones. A member or an address that does not answer delays each call by a few seconds, or by half
// of a short deadline.
//
// A client stays with the group that it has found first, even if one of Addrs passes to another group. So outside a cluster,
// make a new client after the group was created again, as from a backup.
//
// Give each call a deadline. Except for [Client.Status], a call keeps trying until then while no member can be reached, there
// is no leader, or another change is in progress. Its error works with errors.Is and [raft.OutcomeOf], like that of a
// [node.Node]. It wraps [ErrPassword] if the password is refused. Members of release 16 don't send the other causes.
//
// The methods may be called concurrently. Don't change the fields, or copy the client, after the first call.
type Client struct {
	// Addrs are URLs at which members have mounted [Handler], [PilotHandler], [HostHandler] or [ClusterHandler]. A URL may have
	// a user and a password, for HTTP Basic authentication. The client reaches a cluster only through these addresses.
	Addrs []string
	// Group selects a group of a Host by its ID, or a group of a cluster by its name.
	Group raft.GroupID
	// Password is sent as "Authorization: Bearer PASSWORD", as package service expects it. Beyond Addrs, it is sent only as
	// [URLLabel] describes.
	Password string
	// Transport sends the requests. Set it to trust the members' certificate authority. The default is [http.DefaultTransport].
	// A transport that is not an [*http.Transport] is assumed to add a password. Redirects are never followed.
	Transport http.RoundTripper

	once   sync.Once
	remote *remote.Client
	err    error
}

// WaitHealthy waits until any one member may be stopped: the group commits, and every member is reachable, caught up and
// applying. The group must also tolerate the failure of spare voters. So pass 1, unless the group has fewer than three voters,
// and you accept that it is unavailable while one is stopped. This is the check of "raftctl members --check".
//
// If Group is empty and the processes run many groups, all groups must pass. Use that form before you stop such a process.
// When ctx ends, the error lists the problems.
func (c *Client) WaitHealthy(ctx context.Context, spare int) error {
	return c.retry(ctx, "wait for health", always, func(ctx context.Context, r *remote.Client) error {
		examined, err := r.Examine(ctx)
		if err != nil {
			return err
		}
		if err := examined.Check(uint(max(spare, 0))); err != nil {
			lines := append([]string{err.Error()}, examined.Problems()...)
			return &remote.Failure{Text: strings.Join(lines, "\n"), Changed: "no", Soon: true}
		}
		return nil
	})
}

// ChangePeers changes the members like [node.Node.ChangePeers], and returns once the change is committed. It waits for another
// change to end, so pass [node.IfIndex] if yours depends on a [Status]. Changes are idempotent, so it also repeats a request
// whose answer is lost.
//
// A cluster refuses the call unless its repair is paused. Members of release 16 refuse to add a peer that has a priority,
// except a witness.
func (c *Client) ChangePeers(ctx context.Context, changes ...node.Change) error {
	const op = "change peers"
	change, ifIndex, err := encodeChanges(changes)
	if err != nil {
		return c.wrap(op, raft.NotAppended, err)
	}
	return c.retry(ctx, op, always, onMembers("", func(ctx context.Context, r *remote.Client) error {
		_, err := r.ChangeMembers(ctx, change, ifIndex, nil)
		return err
	}))
}

// parameterOf maps each kind of edit to its parameter of POST /members.
var parameterOf = map[message.EditKind]string{
	message.EditAdd: "add", message.EditAddLearner: "learner", message.EditRemove: "remove", message.EditPromote: "promote",
	message.EditDemote: "demote", message.EditAddr: "addr", message.EditPriority: "priority", message.EditReplace: "replace",
}

// encodeChanges is the inverse of [parseChanges]. It rejects changes that the parameters would turn into others.
func encodeChanges(changes []node.Change) (_ remote.Change, ifIndex raft.Index, _ error) {
	var r member.AdminRequest
	for i, c := range changes {
		addTo := *handle.Open(&c)
		if addTo == nil {
			return nil, 0, fmt.Errorf("node.Change %d of %d is empty", i+1, len(changes))
		}
		addTo(&r)
	}
	if err := message.ValidateEdits(r.Edits); err != nil {
		return nil, 0, err
	}
	out := remote.Change{}
	for _, e := range r.Edits {
		name := parameterOf[e.Kind]
		out[name] = append(out[name], e.Peers...)
		out["learner"] = append(out["learner"], e.Learners...)
	}
	for _, p := range message.Addressed(r.Edits) {
		parsed, err := message.SplitPeers([]string{string(p.ID) + "=" + p.Addr})
		if err != nil || len(parsed) != 1 || parsed[0].Addr != p.Addr {
			return nil, 0, fmt.Errorf("%w: %s has the address %q, which is not HOST:PORT", raft.ErrBadConfiguration, p.ID, p.Addr)
		}
		if p.Priority == raft.Witness {
			out["witness"] = append(out["witness"], p)
		} else if p.Priority != 0 {
			out["priority"] = append(out["priority"], p)
		}
	}
	return out, r.IfIndex, nil
}

// TransferLeadership makes a voter the leader like [node.Node.TransferLeadership], and returns that voter. If to is empty, the
// leader chooses. A request whose answer is lost is then not repeated, because that could move the leadership back.
func (c *Client) TransferLeadership(ctx context.Context, to raft.PeerID) (leader raft.PeerID, err error) {
	mayRepeat := func(o raft.Outcome) bool { return to != "" || o == raft.NotAppended }
	err = c.retry(ctx, "transfer leadership", mayRepeat, onMembers("", func(ctx context.Context, r *remote.Client) error {
		elected, _, err := r.Transfer(ctx, to)
		if err == nil {
			leader = elected
		}
		return err
	}))
	return leader, err
}

// Snapshot has a member take a snapshot, and returns the index of its last entry, or 0 if the member has applied nothing.
// If id is empty, it asks the leader, or else another full member.
func (c *Client) Snapshot(ctx context.Context, id raft.PeerID) (last raft.Index, err error) {
	err = c.retry(ctx, "snapshot", always, onMembers(id, func(ctx context.Context, r *remote.Client) error {
		s, _, err := r.Snapshot(ctx)
		if err == nil && s != nil {
			last = s.Index
		}
		return err
	}))
	return last, err
}
