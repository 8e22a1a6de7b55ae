package datadir

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// AuditRecord is one line of the file audit.log in a data directory. It records a change that an operator has made to
// the member outside of the Raft protocol.
type AuditRecord struct {
	Time    time.Time          `json:"time"`
	What    string             `json:"what"`
	Stage   string             `json:"stage"` // "begin", "done" or "failed"
	Cluster string             `json:"cluster,omitempty"`
	Group   raft.GroupID       `json:"group"`
	Peer    raft.PeerID        `json:"peer"`
	Term    raft.Term          `json:"term"` // the term before the operation
	Last    raft.LogID         `json:"last"` // the last entry before the operation
	Before  raft.Configuration `json:"before"`
	After   raft.Configuration `json:"after"`
	Copy    string             `json:"copy,omitempty"` // the directory with a copy of the old log
	Error   string             `json:"error,omitempty"`
}

const auditName = "audit.log"

// record appends lines to the audit log, and returns when they are durable. Lines are never changed
// or removed.
func (d Dir) record(all []AuditRecord, stage, failure string) (err error) {
	if d.Path == "" {
		return nil // the member has custom stores and no data directory, so there is no audit log
	}
	var lines []byte
	for _, a := range all {
		a.Cluster, a.Peer, a.Time = d.Member.Cluster, d.Member.ID, time.Now().UTC()
		a.Stage, a.Error = stage, failure
		line, err := json.Marshal(a)
		if err != nil {
			return err
		}
		lines = append(append(lines, line...), '\n')
	}
	if err := vfs.OS().MkdirAll(d.Path); err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(d.Path, auditName), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if _, err := f.Write(lines); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return vfs.OS().SyncDir(d.Path)
}

// Audit runs an operation, and appends an audit record before it begins and after it ends.
func (d Dir) Audit(a AuditRecord, do func() error) error {
	a.Group = d.Member.Group
	return d.audit([]AuditRecord{a}, do)
}

// audit runs an operation that affects several groups. It writes each group's record to the audit log before the
// operation, and again afterwards with the result.
func (d Dir) audit(all []AuditRecord, do func() error) error {
	if err := d.record(all, "begin", ""); err != nil {
		return err
	}
	if err := do(); err != nil {
		return errors.Join(err, d.record(all, "failed", err.Error()))
	}
	return d.record(all, "done", "")
}
