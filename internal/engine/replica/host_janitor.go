package replica

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// A replica that has missed the deletion of its group finds the other voters silent. So the janitor
// of its Host asks their Hosts about it. A group that works causes no question, and one question
// covers many groups. Only a voter of the group is believed.

const (
	janitorRounds = 2   // election timeouts between two rounds
	maxAsked      = 256 // deletions in one request: they fit into transport.MaxRequestBytes
)

// A request to liveness.Group is one of these bytes, and a board with deletions. The reply
// is a board with those of them that the receiver has stored by then.
const (
	askNotices  = '?'
	tellNotices = '!'
)

// startJanitor deletes what a crash has left of deleted groups, and then looks after the others.
func (h *Host) startJanitor() {
	ctx, cancel := context.WithCancel(context.Background())
	for id := range h.Stored() {
		if h.Board().Names(id) {
			h.tidyUp(ctx, id)
		}
	}
	h.janitor.Go(func() {
		<-h.done
		cancel()
	})
	h.janitor.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(janitorRounds * h.opts.ElectionTimeout):
				h.makeRound(ctx)
			}
		}
	})
}

// tidyUp deletes the replica of a deleted group like discard, for callers that try again later.
func (h *Host) tidyUp(ctx context.Context, id raft.GroupID) {
	ctx, cancel := context.WithTimeout(ctx, finishPatience)
	defer cancel()
	if err := h.discard(ctx, id); err != nil && h.Runs() {
		h.log.Warn("raft: can't delete the replica of a deleted group yet", "group", string(id),
			"error", err)
	}
}

// markDirty makes the janitor look at every replica in its next round. Call it when a member's view
// or life has changed, the set of members, or the board of notices. Otherwise the janitor leaves
// the replicas alone, so idle groups cost nothing.
func (h *Host) markDirty() {
	if !h.dirty.Load() { // all shards share the flag, so it is written only if it changes
		h.dirty.Store(true)
	}
}

// Dirty reports whether the janitor will look at all members in its next round.
func (h *Host) Dirty() bool { return h.dirty.Load() }

func (h *Host) makeRound(ctx context.Context) {
	defer h.freeLate()
	if !h.dirty.Swap(false) {
		return
	}
	questions := map[raft.Peer][]notice.Deletion{}
	for _, r := range h.members() {
		switch life := r.GroupLife(); {
		case r.Deleted():
			h.markDirty()                 // until it is gone
			if !h.claimed(r.opts.Group) { // or its state machine holds up an earlier attempt
				h.tidyUp(ctx, r.opts.Group)
			}
		case life != 0:
			for _, p := range r.missedVoters() {
				p.Priority = 0
				questions[p] = append(questions[p], notice.Deletion{Group: r.opts.Group, Life: life})
			}
		}
	}
	var calls sync.WaitGroup
	for p, all := range questions {
		h.markDirty() // until they answer, or are heard again
		calls.Go(func() {
			for some := range slices.Chunk(all, maxAsked) {
				answer, err := h.exchange(ctx, p, askNotices, notice.Board{Deletions: some})
				if err != nil || h.believe(ctx, p.ID, answer) != nil {
					return
				}
			}
		})
	}
	calls.Wait()
}

func (h *Host) claimed(id raft.GroupID) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.groups[id] != nil && h.groups[id].claimed
}

// freeLate reports the deletions from before the application had made its admin handler.
func (h *Host) freeLate() {
	var ids []raft.GroupID
	h.mu.Lock()
	if h.notices.free != nil {
		ids, h.notices.unfreed = h.notices.unfreed, nil
	}
	h.mu.Unlock()
	for _, id := range ids {
		if h.stores(id) {
			continue // the name is in use again
		}
		if g, err := h.claim(id); err == nil {
			if !g.stored {
				h.free(id)
			}
			h.unclaim(id)
		}
	}
}

// missedVoters returns the voters that this member needs, and does not hear. It costs little for a
// member that works.
func (r *Replica) missedVoters() (missed []raft.Peer) {
	s := r.view.Load()
	c := &s.Configuration
	if s.Leader.ID == "" || r.over.Load() {
		return slices.DeleteFunc(c.Members(), func(p raft.Peer) bool {
			return p.ID == r.opts.ID || !c.IsVoter(p.ID)
		})
	}
	for i := range s.Peers {
		p := &s.Peers[i]
		silent := !s.Asleep && p.LastHeard >= r.ElectionTimeout()
		if (silent || s.Seen.Peers[i].Absent) && c.IsVoter(p.ID) {
			voter, _ := c.Peer(p.ID)
			missed = append(missed, voter)
		}
	}
	return missed
}

// believe accepts a peer's report that groups are deleted, for those in which it is a voter.
func (h *Host) believe(ctx context.Context, from raft.PeerID, claims notice.Board) error {
	var news notice.Board
	for _, d := range claims.Deletions {
		r, ok := h.Group(d.Group)
		if ok && r.GroupLife() == d.Life && r.view.Load().Configuration.IsVoter(from) &&
			r.opts.Owner.Authorize(from, ActionDeleteGroup) == nil {
			news.Deletions = append(news.Deletions, d)
		}
	}
	if news.Empty() {
		return nil
	}
	seq := h.Board().Next() // not the peer's, which could push all other notices off the board
	for i := range news.Deletions {
		news.Deletions[i].Seq = seq
	}
	return h.post(ctx, news)
}

// exchange sends a request about deletions to the Host of a peer.
func (h *Host) exchange(
	ctx context.Context, to raft.Peer, kind byte, b notice.Board,
) (notice.Board, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*noticePatience*h.opts.ElectionTimeout)
	defer cancel()
	reply, err := h.opts.Transport.Call(ctx, to.Addr, &transport.Request{
		Cluster: h.opts.Cluster, Group: liveness.Group, From: h.opts.ID, To: to.ID,
		Kind: transport.AdminRequest, Body: append([]byte{kind}, notice.Encode(b)...),
	})
	if errors.Is(err, transport.ErrNoServer) {
		err = errors.New("it runs a release that can't delete groups")
	}
	if err != nil {
		return notice.Board{}, err
	}
	return notice.Decode(reply)
}

// Serve implements transport.Server: it answers the exchange of another Host.
func (b *livenessLoop) Serve(ctx context.Context, r *transport.Request) ([]byte, func(), error) {
	if r.Kind != transport.AdminRequest || len(r.Body) == 0 ||
		r.Body[0] != askNotices && r.Body[0] != tellNotices {
		return nil, nil, errors.New("unknown request")
	}
	named, err := notice.Decode(r.Body[1:])
	if err == nil && r.Body[0] == tellNotices {
		err = b.host.believe(ctx, r.From, named)
	}
	if err != nil {
		return nil, nil, err
	}
	var stored notice.Board
	for _, d := range named.Deletions {
		if own, ok := b.host.Board().Deletion(d.Group, d.Life); ok {
			stored.Deletions = append(stored.Deletions, own)
		}
	}
	return notice.Encode(stored), nil, nil
}
