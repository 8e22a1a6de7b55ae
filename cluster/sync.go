package cluster

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// The local copy of the directory group's state may be stale, so it only suggests where to send a call. Before a
// process reports that a group does not exist, it updates its copy: from the directory group's leader, or else from any
// process that can reach that leader.

const (
	// trustTimeouts is for how many election timeouts after a sync the copy's mapping of names to groups can be
	// trusted. It is part of the protocol: a deleted name is reserved for longer.
	trustTimeouts = 10
	// syncTimeouts is the interval of the background syncs, in election timeouts.
	syncTimeouts = 3

	// copyService replies with the current state of the directory group.
	copyService = "copy"
	// maxCopies limits the concurrent requests to copyService.
	maxCopies = 16
)

// fetcher fetches the directory group's state from other processes, for one caller at a time.
type fetcher struct {
	turn      chan struct{}
	begun     atomic.Uint64 // counts the attempts
	succeeded uint64        // number of the last successful attempt; guarded by turn
}

func (c *Cluster) startSync() error {
	c.rpc.Handle(copyService,
		rpc.Service{Allow: c.allowProcess, Serve: c.serveCopy, MaxRequests: maxCopies})
	c.rpc.Handle(appliedService, rpc.Service{Allow: c.allowProcess, Serve: c.serveApplied})
	c.spawn(func() {
		for {
			_ = c.sync(c.life) // callers that need a current copy sync too, and get the error
			if !sleep(c.life, syncTimeouts*c.timeout) {
				return
			}
		}
	})
	return nil
}

// sync returns when the local copy has everything that the directory group had committed before the call.
func (c *Cluster) sync(ctx context.Context) error {
	return c.ask(ctx, func(ctx context.Context, n *node.Node) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		fetched, before := make(chan error, 1), c.fetcher.begun.Load()
		second := time.AfterFunc(c.timeout, func() {
			err := c.fetch(ctx, n, before)
			if fetched <- err; err == nil {
				cancel()
			}
		})
		err := c.readOwn(ctx, n)
		if errors.Is(err, raft.ErrRemoved) { // the leader removed this member as dead, so wait for the fetch
			<-ctx.Done()
		}
		if cancel(); !second.Stop() && <-fetched == nil {
			return nil
		}
		return err
	})
}

// readOwn syncs the local copy with a linearizable read on this process's own member.
func (c *Cluster) readOwn(ctx context.Context, n *node.Node) error {
	begun := c.dir.beginSync()
	_, err := n.Read(ctx)
	if err == nil {
		c.dir.confirm(begun, nil)
	}
	return err
}

var errNoCopy = errors.New("no other process reaches the directory")

// fetch updates the local copy from another process. Attempts are numbered, and fetch returns at once if an attempt
// with a higher number than the argument before has succeeded.
func (c *Cluster) fetch(ctx context.Context, n *node.Node, before uint64) error {
	f := &c.fetcher
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if f.succeeded > before {
		return nil
	}
	attempt, begun, conf := f.begun.Add(1), c.dir.beginSync(), n.Status().Configuration
	var index raft.Index
	var processes []directory.Process
	c.dir.read(func(s *directory.State) { index, processes = s.Index, s.Processes() })
	var request []byte
	for _, field := range []uint64{uint64(index), conf.Life, uint64(conf.Recovery.Term)} {
		request = binary.AppendUvarint(request, field)
	}
	for _, i := range rand.Perm(len(processes)) {
		p := processes[i].Peer()
		if p.ID == c.hostOpts.ID || c.rpc.Silent(p) {
			continue
		}
		image, err := c.rpc.Call(ctx, p, copyService, request)
		var s *directory.State
		if err == nil && len(image) > 0 {
			s, err = directory.DecodeState(image)
		}
		if err == nil {
			f.succeeded, begun.byPeer = attempt, true
			c.dir.confirm(begun, s)
			return nil
		}
	}
	return errNoCopy
}

// serveCopy answers with a snapshot, or with nothing if the caller's copy is current.
func (c *Cluster) serveCopy(ctx context.Context, _ raft.PeerID, body []byte) ([]byte, error) {
	r := rpc.Fields{Rest: body}
	index, life, recovery := raft.Index(r.Number()), r.Number(), raft.Term(r.Number())
	n := c.pilot.Node()
	if err := r.Err(); err != nil || n == nil {
		return nil, cmp.Or(err, raft.ErrNoLeader)
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if err := c.readOwn(ctx, n); err != nil {
		return nil, err
	}
	if conf := n.Status().Configuration; conf.Life != life || conf.Recovery.Term < recovery {
		return nil, errors.New("this process is a member of another directory")
	}
	var image *directory.Image
	c.dir.read(func(s *directory.State) {
		if s.Index != index {
			image = s.Image()
		}
	})
	if image == nil {
		return nil, nil
	}
	return image.Encode(), nil
}

// awaitFirstSync gives a process that has just started some time to bring its copy up to date. The process may have
// been down for long, together with a majority of some group. If that group was deleted meanwhile, a stale copy would
// let it serve again.
func (c *Cluster) awaitFirstSync(ctx context.Context) error {
	if c.dir.current.Load() {
		return nil
	}
	limited, cancel := context.WithDeadline(ctx, c.started.Add(trustTimeouts*c.timeout))
	defer cancel()
	if c.await(limited, func(*directory.State) bool { return c.dir.current.Load() }) != nil {
		return ctx.Err()
	}
	return nil
}

// trusted reports whether the local copy is so recent that none of its names can belong to a later group yet.
func (c *Cluster) trusted() bool { return c.dir.currentWithin(trustTimeouts * c.timeout) }

// needsLeader reports whether this process must reach the directory group's leader. It must if its current run is not
// registered yet, or if its local copy is too old to be trusted.
func (c *Cluster) needsLeader() bool {
	var own directory.Process
	c.dir.read(func(s *directory.State) { own, _ = s.Process(c.hostOpts.ID) })
	return own.Run != c.run || !c.trusted()
}

// bounded limits the staleness of a read while the local copy is too old to be trusted. The group may have been deleted
// and its name reused, so the replica may answer only if it has heard from its group recently.
func (c *Cluster) bounded(o bridge.Read) bridge.Read {
	limit := trustTimeouts * c.timeout
	unbounded := node.ReadMode(o.Mode) == node.Stale && o.MaxStale == 0
	if (unbounded || o.MaxStale > limit) && !c.trusted() {
		o.MaxStale = limit
	}
	return o
}
