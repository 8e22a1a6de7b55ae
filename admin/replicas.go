package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/internal/operate/room"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Replicas is the application's part in moving replicas between processes. Its functions are called concurrently, but
// never twice at once for the same group.
type Replicas struct {
	// Start starts a replica on this process. In the options, Group, Peers and Bootstrap are set: add
	// a new state machine and the group's other options, and call [node.Host.Start]. An error refuses
	// the replica.
	Start func(node.Options) (*node.Node, error)
	// Deleted, if set, is called after a replica has moved away, or its group was deleted. It frees
	// the state machine. A crash can prevent the call: if state machines have files, delete those of
	// groups that are not in [node.Host.Stored] when the process starts.
	//
	// The call is not repeated after an error, so retry in the function. The error fails a move, but the deletion of a
	// group succeeds, and the Host only logs the error.
	Deleted func(raft.GroupID) error
	// Zone names the failure domain of this process, such as a rack. A rebalance spreads the voters of each group over
	// the zones, and a working voter is never moved to a zone with more of its group's voters. By default, each process
	// is a zone of its own.
	Zone string
}

// WithReplicas lets package placement and raftctl start and delete replicas on the process of a
// [HostHandler], subject to [WithAuthorize]. Give it to one handler of each Host.
func WithReplicas(r Replicas) Option {
	return func(h *handler) { h.replicas = r }
}

// replicaManager starts and deletes the replicas of a Host.
type replicaManager struct {
	Replicas
	host    *node.Host
	notices notice.Keeper
	mu      sync.Mutex
	busy    map[raft.GroupID]chan struct{} // per-group locks; each channel is closed on unlock
}

// requestBasis identifies the committed configuration that the sender saw when it asked to start or delete a replica.
type requestBasis struct {
	group raft.GroupID
	life  uint64
	// term is the term of the leader that reported the configuration as committed.
	term  raft.Term
	index raft.Index
	// recovery identifies the group's last forced recovery from a lost quorum; see [balance.RecoveryOf]. It is empty if
	// the request does not depend on one.
	recovery string
}

var errUnmanaged = forbidden(errors.New("the service does not use admin.WithReplicas"))

// checkAddressee rejects a request that is meant for another process, which may have had this address before.
func (k *replicaManager) checkAddressee(form url.Values) error {
	if id := raft.PeerID(form.Get("id")); id != k.host.ID() {
		return fmt.Errorf("the request is for %q, and this is %s", id, k.host.ID())
	}
	return nil
}

func (k *replicaManager) parseBasis(form url.Values) (requestBasis, error) {
	if k.Start == nil {
		return requestBasis{}, errUnmanaged
	}
	var errs []error
	number := func(name string, least uint64) uint64 {
		n, err := strconv.ParseUint(form.Get(name), 10, 64)
		if err != nil || n < least {
			errs = append(errs, fmt.Errorf("%s=%s is not a number from %d up", name, form.Get(name), least))
		}
		return n
	}
	b := requestBasis{raft.GroupID(form.Get("group")), number("life", 0), raft.Term(number("term", 1)),
		raft.Index(number("index", 1)), form.Get("recovery")}
	if err := errors.Join(append(errs, k.checkAddressee(form), b.group.Validate())...); err != nil {
		return requestBasis{}, badRequest(err)
	}
	return b, nil
}

// lock serializes requests for one group, so that start can't report success for a replica that delete is about to
// remove.
func (k *replicaManager) lock(ctx context.Context, g raft.GroupID) (unlock func(), err error) {
	mine := make(chan struct{})
	for {
		k.mu.Lock()
		other := k.busy[g]
		if other == nil {
			k.busy[g] = mine
		}
		k.mu.Unlock()
		if other == nil {
			return func() {
				k.mu.Lock()
				defer k.mu.Unlock()
				delete(k.busy, g)
				close(mine)
			}, nil
		}
		select {
		case <-other:
		case <-ctx.Done():
			return nil, stillWaits("an earlier start or deletion of the replica", ctx.Err())
		}
	}
}

// stillWaits returns the error for a request that has ended before the named operation on a replica has.
func stillWaits(operation string, cause error) error {
	return fmt.Errorf("%s still waits for the state machine or the disk; if that lasts, restart this process: %w",
		operation, cause)
}

// replica returns the group's replica, which it starts if necessary.
func (k *replicaManager) replica(b requestBasis, voters []raft.Peer) (n *node.Node, err error) {
	n, ok := k.host.Group(b.group)
	if !ok {
		n, err = k.Start(node.Options{Group: b.group, Peers: voters, Bootstrap: node.BootstrapNever})
		if err != nil {
			return nil, fmt.Errorf("the replica was not started: %w", err)
		}
	}
	return n, b.checkLife(n.Status().Configuration.Life)
}

func (b requestBasis) checkLife(life uint64) error {
	if life != 0 && b.life != 0 && life != b.life {
		return badRequest(errors.New("the replica here belongs to another group of the same " +
			"name, and is kept; if it is the wrong one, delete it with Host.Remove, or run raftctl drain for this process and empty its directory"))
	}
	return nil
}

// parseBytes parses the size of a state, which may be omitted.
func parseBytes(text string) (int64, error) {
	n, err := strconv.ParseUint(cmp.Or(text, "0"), 10, 63)
	if err != nil {
		return 0, badRequest(fmt.Errorf("the size %.40q is not a number of bytes", text))
	}
	return int64(n), nil
}

// catchUpTime is how long /placement/start waits for a new replica to catch up, before it responds with the progress so
// far.
const catchUpTime = time.Second

// start serves /placement/start. It starts a replica, and reports whether the replica has caught up to the request's
// log index.
func (k *replicaManager) start(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	b, err := k.parseBasis(r.Form)
	if err != nil {
		return nil, err
	}
	voters, err := message.SplitPeers(r.Form["voter"])
	if err != nil {
		return nil, badRequest(err)
	}
	bytes, err := parseBytes(r.Form.Get("bytes"))
	if err != nil {
		return nil, err
	}
	unlock, err := k.lock(ctx, b.group)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := k.checkNotices(b); err != nil {
		return nil, err
	}
	disk := k.notices.Room()
	if err := disk.Reserve(b.group, room.Need{Bytes: bytes}); err != nil {
		return nil, declined{err}
	}
	n, err := k.replica(b, voters)
	if err != nil {
		disk.Release(b.group, false)
		return nil, err
	}
	k.notices.Expect(b.group, b.life)
	for end := time.Now().Add(catchUpTime); ; {
		s := n.Status()
		stored := min(s.Configuration.Index, s.Durable) >= b.index
		joined := stored && s.Applied >= b.index
		if joined {
			disk.Release(b.group, false)
		} else if s.Installing.Bytes > bytes {
			// The sender has underestimated the size.
			bytes = s.Installing.Bytes
			if err := disk.Reserve(b.group, room.Need{Bytes: bytes}); err != nil {
				return nil, err
			}
		}
		if joined || time.Now().After(end) {
			c := balance.CatchUp{Joined: joined, Stored: stored, Index: s.Applied,
				Snapshot: s.Installing.Last.Index, Bytes: s.InstallingBytes, Total: s.Installing.Bytes,
				Restored: k.notices.Restored(b.group), Copied: k.notices.Copied(),
				DiskFull: s.DiskFull && !k.notices.Backlogged(b.group)}
			if err := k.notices.InstallFailure(b.group); err != nil {
				c.Failure = err.Error()
			}
			return c, n.Err()
		}
		select {
		case <-time.After(catchUpTime / 200):
		case <-n.Done():
			return nil, errors.Join(raft.ErrStopped, n.Err())
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// delete serves /placement/delete. It deletes the local replica after this process was removed from the group, unless
// checkObsolete finds that the replica may still be needed.
func (k *replicaManager) delete(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	b, err := k.parseBasis(r.Form)
	if err != nil {
		return nil, err
	}
	unlock, err := k.lock(ctx, b.group)
	if err != nil {
		return nil, err
	}
	if !k.stores(b.group) || k.notices.Succeeds(b.group, b.life) {
		unlock()
		return map[string]bool{"deleted": false}, nil
	}
	if err := k.checkObsolete(ctx, b); err != nil {
		unlock()
		return nil, err
	}
	// Once begun, the deletion runs to completion and holds the lock, even if the client disconnects.
	result := make(chan error, 1)
	go func() {
		defer unlock()
		err := k.notices.RemoveMoved(context.WithoutCancel(ctx), b.group)
		if err == nil {
			k.notices.Room().Release(b.group, false)
			err = k.free(b.group)
		}
		result <- err
	}()
	select {
	case err := <-result:
		return map[string]bool{"deleted": true}, err
	case <-ctx.Done():
		return nil, stillWaits("the deletion", ctx.Err())
	}
}

// checkObsolete returns an error if the local replica may still be needed. It may have rejoined the group since its
// deletion was planned. Or it may have writes that the group lost when an operator recovered the quorum without it.
func (k *replicaManager) checkObsolete(ctx context.Context, b requestBasis) error {
	// Start the replica if necessary, to read its configuration.
	n, err := k.replica(b, nil)
	switch {
	case errors.Is(err, raft.ErrCorrupt):
		// Allow the deletion. The replica can't start, so it can't have rejoined its group since its removal.
		return nil
	case errors.Is(err, raft.ErrWrongCluster):
		// The files belong to another group, and may be its only copy.
		return err
	case err != nil:
		return k.checkUnstarted(b, err)
	}
	if worksAsMember(ctx, n) {
		return &refusal{errors.New("the replica is kept, because a majority confirms that this process is a " +
			"member: if that lasts, there are two groups of this name"), http.StatusConflict}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	s := n.Status()
	return k.checkSuperseded(b, &s.Configuration, raft.LogID{Term: s.LastTerm, Index: s.Last})
}

// checkUnstarted is like checkObsolete, for a replica whose start has failed although its log can be read. The disk may be full,
// or the state on disk may be unusable. The deletion may then be the only way to make a start possible.
func (k *replicaManager) checkUnstarted(b requestBasis, startErr error) error {
	u, err := k.notices.Inspect(b.group)
	if err != nil {
		return errors.Join(startErr, err)
	}
	hasLostLog := k.notices.HasLostLog(b.group)
	if hasLostLog {
		// Without a snapshot, the last entry of the state on disk is unknown, but the replica must not count as empty.
		u.Last.Index = max(u.Last.Index, 1)
	}
	if !u.HasStore && !hasLostLog && !errors.Is(startErr, raft.ErrDiskFull) {
		// Replicas.Deleted would erase the application's own data, which may not be from this log, and may be the only copy.
		return startErr
	}
	return cmp.Or(b.checkLife(u.Configuration.Life), k.checkSuperseded(b, &u.Configuration, u.Last))
}

// checkSuperseded returns an error unless the request supersedes a replica with the given configuration and last entry.
func (k *replicaManager) checkSuperseded(b requestBasis, c *raft.Configuration, last raft.LogID) error {
	if b.recovery != "" && b.recovery != balance.RecoveryOf(c) && last.Index > 0 {
		return badRequest(fmt.Errorf("this process keeps %w", balance.ErrOtherSide))
	}
	// Reject the deletion if the replica's configuration supersedes the one in request b. That is impossible if its log
	// ends before b.term, unless an operator has forced a new configuration.
	_, member := c.Peer(k.host.ID())
	if last.Term >= b.term && (c.Index > b.index || (c.Index == b.index && member)) {
		return &refusal{fmt.Errorf("the replica is kept, because it has the configuration %v", c),
			http.StatusConflict}
	}
	return nil
}

// worksAsMember reports whether n is still in its group. A linearizable read ensures that n's configuration is current.
func worksAsMember(ctx context.Context, n *node.Node) bool {
	follows := func() bool {
		s := n.Status()
		_, member := s.Configuration.Peer(s.ID)
		return member && !s.Removed && s.Leader.ID != ""
	}
	if !follows() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTime)
	defer cancel()
	return handle.Open(n).AwaitConfiguration(ctx) == nil && follows()
}

func (k *replicaManager) stores(g raft.GroupID) bool {
	if _, ok := k.host.Group(g); ok {
		return true
	}
	for stored := range k.host.Stored() {
		if stored == g {
			return true
		}
	}
	return false
}
