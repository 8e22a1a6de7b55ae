package replica

import (
	"log/slog"
	"maps"
	"sync"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/raft"
)

// servedFile stores the [core.Served] records of all groups of a Host in one file. Most directories never get that file, because
// only a member whose options have an outdated address has a record. Its methods may be called concurrently.
type servedFile struct {
	opening sync.Once
	dir     datadir.Dir
	log     *slog.Logger
	// saving has an element while the file is being written.
	saving chan struct{}

	// mu is never held during I/O, because event loops take it.
	mu      sync.Mutex
	records datadir.ServedAddresses
	// isSaveDue is set while a goroutine is about to save the records.
	isSaveDue bool
}

// open loads the records of the groups that still exist. Records are optional, so an error is only logged.
func (f *servedFile) open(dir datadir.Dir, log *slog.Logger, exists func(raft.GroupID) bool) {
	f.dir, f.log, f.saving = dir, log, make(chan struct{}, 1)
	stored, err := dir.LoadServed()
	if err != nil {
		log.Warn("raft: the member's last address can't be read, so an outdated address in Options.Peers counts as a move; "+
			"no data is lost; check the disk", "error", err)
	}
	records := datadir.ServedAddresses{}
	for group, s := range stored {
		if exists(group) {
			records[group] = s
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.records = records
}

func (f *servedFile) get(group raft.GroupID) core.Served {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.records[group]
}

// set replaces a group's record. If it returns true, the caller must call save, which also covers the changes made until then.
func (f *servedFile) set(group raft.GroupID, s core.Served) (mustSave bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.records[group] = s
	if s == (core.Served{}) {
		delete(f.records, group)
	}
	mustSave, f.isSaveDue = !f.isSaveDue, true
	return mustSave
}

// forget drops the record of a removed group with the next save.
func (f *servedFile) forget(group raft.GroupID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.records, group)
}

func (f *servedFile) save() {
	f.saving <- struct{}{}
	defer func() { <-f.saving }()
	f.mu.Lock()
	records := maps.Clone(f.records)
	f.isSaveDue = false
	f.mu.Unlock()
	if err := f.dir.SaveServed(records); err != nil {
		f.log.Warn("raft: the member's address can't be saved, so put its present address into Options.Peers before its next "+
			"start; no data is lost; check the disk", "error", err)
	}
}

// lastServed returns the stored record of a replica that is starting.
func (r *Replica) lastServed() core.Served {
	h, o := r.host, &r.opts
	if o.Dir == "" {
		return core.Served{}
	}
	h.served.opening.Do(func() { h.served.open(h.dirOfAllGroups(o), h.log, h.existsBeside(o.Group)) })
	return h.served.get(o.Group)
}

// rememberServed saves the member's record, if that has changed. It does not wait for the disk, but the replica's stop does.
func (l *loop) rememberServed() {
	r, served := l.replica, l.member.Served()
	if served == l.served || r.opts.Dir == "" {
		return
	}
	l.served = served
	if file := &r.host.served; file.set(r.opts.Group, served) {
		r.Go(file.save)
	}
}
