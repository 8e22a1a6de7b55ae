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
	// trustTimeouts is how long, in election timeouts, a process may rely on its copy of the group catalog after
	// updating it. The value is part of the protocol: the name of a deleted group must stay unused for longer than
	// this.
	trustTimeouts = 10
	// syncTimeouts is the interval, in election timeouts, at which a process updates its copy of the group catalog in
	// the background.
	syncTimeouts = 3

	// copyService replies with the current state of the directory group.
	copyService = "copy"
	// maxCopies limits how many requests for a copy of the group catalog a process serves concurrently.
	maxCopies = 16
)

// fetcher fetches the directory group's state from other processes, for one caller at a time.
type fetcher struct {
	turn chan struct{}
	// begun counts the fetches that have been started, and so gives each a sequence number.
	begun atomic.Uint64
	// succeeded is the sequence number of the last successful fetch. The semaphore fetcher.turn guards it.
	succeeded uint64
}

func (c *Cluster) startSync() error {
	c.rpc.Handle(copyService,
		rpc.Service{Allow: c.allowProcess, Serve: c.serveCopy, MaxRequests: maxCopies})
	c.rpc.Handle(appliedService, rpc.Service{Allow: c.allowProcess, Serve: c.serveApplied})
	c.spawn(func() {
		for {
			// Ignore a failed background sync. Code that needs an up-to-date catalog calls sync itself, and handles the
			// error.
			_ = c.sync(c.life)
			if !sleep(c.life, syncTimeouts*c.timeout) {
				return
			}
		}
	})
	return nil
}

// sync updates this process's copy of the directory group's state. On success, the copy includes every entry that was
// committed before the call.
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
		// This member was removed as dead, so it can't serve a read. Wait for the concurrent fetch from another
		// process, which cancels ctx when it succeeds.
		if errors.Is(err, raft.ErrRemoved) {
			<-ctx.Done()
		}
		if cancel(); !second.Stop() && <-fetched == nil {
			return nil
		}
		return err
	})
}

// readOwn updates this process's copy of the directory group's state by a linearizable read on n, the local member of
// that group.
func (c *Cluster) readOwn(ctx context.Context, n *node.Node) error {
	begun := c.dir.beginSync()
	_, err := n.Read(ctx)
	if err == nil {
		c.dir.confirm(begun, nil)
	}
	return err
}

var errNoCopy = errors.New("no other process reaches the directory")

// fetch downloads the directory group's state from another process. Concurrent callers share the work: each passes the
// number of fetches that had begun before it needed one, and fetch does nothing if a later fetch has succeeded.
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

// serveCopy replies with a snapshot of the directory group's state. The reply is empty if the caller already has the
// current state.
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

// awaitFirstSync waits, for a limited time after startup, until this process has updated its copy of the group catalog.
// A group may have been deleted while a majority of its replicas were down. If they restarted with stale catalogs, the
// deleted group would serve requests again.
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

// trusted reports whether this process's copy of the group catalog is recent enough for name lookups. If so, no name in
// it can have been reused for a new group yet.
func (c *Cluster) trusted() bool { return c.dir.currentWithin(trustTimeouts * c.timeout) }

// needsLeader reports whether this process must reach the directory group's leader. It must if it has not registered
// there since it started, or if its copy of the directory group's state is too old for name lookups.
func (c *Cluster) needsLeader() bool {
	var own directory.Process
	c.dir.read(func(s *directory.State) { own, _ = s.Process(c.hostOpts.ID) })
	return own.Run != c.run || !c.trusted()
}

// bounded caps the staleness that a read allows, if this process's copy of the group catalog is out of date. The group
// may have been deleted and its name reused meanwhile, so the replica may answer only if it has heard from its group
// recently.
func (c *Cluster) bounded(o bridge.Read) bridge.Read {
	limit := trustTimeouts * c.timeout
	unbounded := node.ReadMode(o.Mode) == node.Stale && o.MaxStale == 0
	if (unbounded || o.MaxStale > limit) && !c.trusted() {
		o.MaxStale = limit
	}
	return o
}
