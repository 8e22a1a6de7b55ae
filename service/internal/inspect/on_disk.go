package inspect

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// This file serves a program that keeps its state on disk. Each replay then has a store in a temporary directory, which
// is empty at first, or a copy of the member's store.

// openState moves the replay's empty state machine to a temporary store. If copyOf is set, the state machine continues
// with the state in that directory.
func (p *replay) openState(copyOf string) (err error) {
	dir, remove, err := p.tempDir(os.TempDir())
	if err != nil {
		return fmt.Errorf("%w%s", err, tempDirHint)
	}
	life, end := context.WithCancel(p.ctx)
	engine := &impatientEngine{Engine: p.State, onFull: func() {
		p.cancel(fmt.Errorf("%w: %s%s", raft.ErrDiskFull, os.TempDir(), tempDirHint))
	}}
	p.close = p.cleanups.add(func() {
		end()
		engine.watcher.Wait()
		// Nothing in the store is needed any longer.
		_ = p.machine.CloseState()
		remove()
	})
	// The user's function of typed.Rebuild runs here.
	defer func() {
		if panicked := recover(); panicked != nil {
			err = p.explain(apply.Recovered("the state machine, while it opened its state on disk", panicked))
		}
	}()
	// The log shows the progress of long work, such as building an index. The errors of a closing store are noise.
	logger := slog.New(slog.NewTextHandler(contextWriter{life, p.Stderr}, nil))
	err = p.machine.OpenState(life, engine, kv.Options{
		Dir: filepath.Join(dir, "state"), CopyOf: copyOf, Logger: logger, Opened: func(files kv.Files) { p.files = files },
	})
	if err != nil || copyOf == "" || p.files == nil {
		return err
	}
	p.verifyStore(copyOf)
	return p.ctx.Err()
}

// impatientEngine reports a store that waits for room on the disk. A member may wait for an operator, but a command that
// runs in a scheduled job should fail.
type impatientEngine struct {
	kv.Engine
	onFull func()
	// watcher ends when the context of OpenStore does.
	watcher sync.WaitGroup
}

const fullPollInterval = 100 * time.Millisecond

// OpenStore implements [kv.Engine].
func (e *impatientEngine) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	s, err := e.Engine.OpenStore(ctx, o)
	if err != nil {
		return nil, err
	}
	e.watcher.Go(func() {
		for !s.IsFull() {
			select {
			case <-ctx.Done():
				return
			case <-time.After(fullPollInterval):
			}
		}
		e.onFull()
	})
	return s, nil
}

// storedState is the state that a member has on disk.
type storedState struct {
	// replay has a copy of the state. It is nil if the member has no such state, or this program can't use it.
	replay *replay
	// err is why this program can't use the state.
	err error
	// earlier has the earlier versions of the state.
	earlier []startPoint
}

var errNoStorage = errors.New("this program does not read such a state; run the member's own program, which sets Config.Node.State, " +
	"and without --typed-state=memory")

// openStored opens a copy of the member's state on disk, if it has one. A failure is only a warning, because a snapshot
// or the log may have the state too.
func (r *request) openStored(d *datadir.Stopped) {
	dir := datadir.Dir{Path: d.Folder}.StatePath()
	_, noneAside := os.Stat(kv.DamagedDir(dir))
	if (d.StateDir == "" && noneAside != nil) || d.Witness() {
		return
	}
	err := errNoStorage
	if r.State != nil {
		r.stored.replay, err = r.replayOfStore(d, dir)
	}
	// A member that has found damage has moved its store aside, and begun an empty one.
	if noneAside == nil && err == nil && r.stored.replay == nil && !slices.ContainsFunc(r.starts(d, d.Last.Index), startPoint.needsNoStore) {
		dir = kv.DamagedDir(dir)
		r.stored.replay, err = r.replayOfStore(d, dir)
	}
	if err != nil && r.ctx.Err() == nil {
		r.stored.err = fmt.Errorf("the member has its state on disk, in %s: %w", dir, err)
		r.note("warning: %v", r.stored.err)
	}
}

// replayOfStore opens a copy of the store in dir. It returns nil if the member has written no checkpoint there.
func (r *request) replayOfStore(d *datadir.Stopped, dir string) (*replay, error) {
	p, err := r.newReplay(d, dir)
	if err == nil && p.kept == 0 {
		p.close()
		return nil, nil
	}
	return p, err
}

// storedStart returns the start that uses the member's state on disk.
func (r *request) storedStart(d *datadir.Stopped) (_ startPoint, ok bool) {
	if r.stored.replay == nil {
		return startPoint{}, false
	}
	kept := r.stored.replay.kept
	s := startPoint{index: kept, stored: true}
	part, found := d.PartAfter(&raft.SnapshotMeta{})
	// The sessions and the configuration are not in the store. They come from a snapshot, and the log after it.
	for _, meta := range d.Snapshots {
		if meta.State <= kept {
			s.snapshot, s.index = meta.Last, max(kept, meta.Last.Index)
			part, found = d.PartAfter(&meta)
			break
		}
	}
	s.isolated, s.end = !found || s.index > part.Last, part.Last
	return s, true
}

// isolate makes the state on disk pass for a snapshot, because no log leads to it. The sessions and the configuration
// are the latest known ones.
func (p *replay) isolate(d *datadir.Stopped, s startPoint) error {
	p.note("warning: the log does not lead to the state on disk, which is that after entry %d. Later entries are left out, "+
		"and retries in a client session may be applied again", s.index)
	known := isolatedSnapshot{meta: raft.SnapshotMeta{Configuration: d.Configuration}}
	if s.snapshot.Index != 0 {
		older, err := d.OpenSnapshot(s.snapshot)
		if err != nil {
			return err
		}
		defer older.Close()
		known.meta = older.Meta()
		if known.sessions, err = older.Sessions(); err != nil {
			return err
		}
	}
	if len(known.meta.Configuration.Voters) == 0 {
		// A backup needs a voter, although a restore and an import ignore it.
		known.meta.Configuration = raft.Configuration{Voters: []raft.Peer{{ID: "unknown", Addr: "unknown:1"}}, Version: p.Version}
	}
	// The term of the entry is unknown. No log has the ID that is used instead.
	known.meta.Last = raft.LogID{Term: known.meta.Last.Term + detachedTerms, Index: s.index}
	known.meta.State, known.meta.Mark = p.kept, true
	return p.load(known)
}

// isolatedSnapshot is a snapshot with only metadata, whose content is never read.
type isolatedSnapshot struct {
	apply.Snapshot
	meta     raft.SnapshotMeta
	sessions []byte
}

// Meta implements apply.Snapshot.
func (s isolatedSnapshot) Meta() raft.SnapshotMeta { return s.meta }

// Sessions implements apply.Snapshot.
func (s isolatedSnapshot) Sessions() ([]byte, error) { return s.sessions, nil }
