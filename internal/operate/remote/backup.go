package remote

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/raft"
	store "github.com/jraft-go/jraft/snapshot"
)

// This file downloads a group's backup, and remembers which members have failed to give one. backup_offer.go finds the
// member to download from.

// BackupRun holds what the downloads of one command have learned about the processes.
type BackupRun struct {
	stale, diverged bool

	mu sync.Mutex
	// passedOver has the addresses that have failed or were too slow, with the reason to warn about, if any. They are asked
	// last, so that one hanging disk does not delay each of a thousand groups.
	passedOver map[string]error
}

// NewBackupRun returns a run whose backups have the given parameters of POST /backup.
func NewBackupRun(stale, diverged bool) *BackupRun {
	return &BackupRun{stale: stale, diverged: diverged, passedOver: map[string]error{}}
}

// Warnings returns a line for each member that has failed. Call it after the last download.
func (r *BackupRun) Warnings() (lines []string) {
	for _, addr := range slices.Sorted(maps.Keys(r.passedOver)) {
		if reason := r.passedOver[addr]; reason != nil {
			lines = append(lines, fmt.Sprintf("another member was used in place of %s: %v", addr, reason))
		}
	}
	return lines
}

// PassOver records that an address has failed or was too slow. reason is nil if no warning is needed.
func (r *BackupRun) PassOver(addr string, reason error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.passedOver[addr] = cmp.Or(r.passedOver[addr], reason)
}

// SourcesOf returns a source for each group.
func (r *BackupRun) SourcesOf(groups []raft.GroupID, canRewind bool) map[raft.GroupID]*BackupSource {
	all := map[raft.GroupID]*BackupSource{}
	for _, g := range groups {
		all[g] = &BackupSource{run: r, canRewind: canRewind}
	}
	return all
}

// BackupSource gets one group's backup from any of its members.
type BackupSource struct {
	run *BackupRun
	// canRewind is true if the caller can discard a part of a backup, which it can't do in a pipe.
	canRewind bool

	// The remaining fields are guarded by run.mu.

	// sender is the address from which the current download comes. It is empty unless another member may replace that one.
	sender string
	// sentApplied is the highest applied index of any sender so far.
	sentApplied raft.Index
	// brokenOff has the addresses whose downloads have failed midway, and firstBreak is the first of those errors.
	brokenOff  []string
	firstBreak error
}

// DropSender reports whether another member should be tried after a download has failed with the given error. The caller
// then discards what was written, and calls Download again.
func (s *BackupSource) DropSender(ctx context.Context, cause error) bool {
	s.run.mu.Lock()
	defer s.run.mu.Unlock()
	if s.sender == "" || ctx.Err() != nil {
		return false
	}
	s.run.passedOver[s.sender] = cause
	s.brokenOff, s.firstBreak, s.sender = append(s.brokenOff, s.sender), cmp.Or(s.firstBreak, cause), ""
	return true
}

// IsStale reports whether the backup needs no leader.
func (s *BackupSource) IsStale() bool { return s.run.stale }

// candidates returns a client for each of c's addresses that may still be asked, in the order in which to ask them.
func (s *BackupSource) candidates(c *Client) []*Client {
	s.run.mu.Lock()
	defer s.run.mu.Unlock()
	var first, last []*Client
	for _, addr := range c.Addrs() {
		one := c.At(addr)
		switch _, hasFailed := s.run.passedOver[addr]; {
		case addr == s.sender || slices.Contains(s.brokenOff, addr):
		case hasFailed && !s.run.diverged:
			last = append(last, one)
		default:
			first = append(first, one)
		}
	}
	return append(first, last...)
}

// unnamedCandidates is like candidates, for the members whose addresses c does not have.
func (s *BackupSource) unnamedCandidates(ctx context.Context, c *Client) []*Client {
	// The search changes its client, so it gets a copy.
	return s.candidates(c.At(c.Addrs()...).Others(ctx))
}

// Download copies a backup from one of c's members to w, and verifies it on the way.
func (s *BackupSource) Download(ctx context.Context, c *Client, w io.Writer) error {
	r := Request{Path: "/backup", Parameters: url.Values{}, Harmless: true}
	if s.run.stale {
		r.Parameters.Set("stale", "true")
	}
	if s.run.diverged {
		r.Parameters.Set("diverged", "true")
	}
	began := time.Now().Truncate(time.Second)
	o, err := s.findOffer(ctx, c, r)
	if err != nil {
		return err
	}
	defer o.cancel(nil)
	if s.canRewind && !o.isIrreplaceable {
		s.run.mu.Lock()
		s.sender, s.sentApplied = o.addr, max(s.sentApplied, o.applied)
		s.run.mu.Unlock()
		o.backup.Reader = watchedReader{o.backup.Reader, o.patience, func() {
			if len(s.candidates(c)) > 0 || len(s.unnamedCandidates(ctx, c)) > 0 {
				o.cancel(fmt.Errorf("%s has sent nothing for %v", o.addr, o.patience))
			}
		}}
	}
	// Write through a bufio.Writer, whose Flush returns any earlier write error. VerifyExport alone may miss an error
	// from writing the last bytes.
	out := bufio.NewWriter(w)
	named, err := renameToName(c, o.backup)
	if err == nil {
		named, err = store.StampExport(named, began)
	}
	if err == nil {
		err = store.VerifyExport(io.TeeReader(named, out))
	}
	if err := out.Flush(); err != nil {
		return err
	}
	if err == nil {
		return nil
	}
	err = fmt.Errorf("the backup did not arrive intact from %s: %w", o.addr, err)
	if !s.canRewind {
		return Failed(err, "repeat the command with a file in place of the pipe, so that it can start over with another member")
	}
	return r.Unconfirmed(err)
}

// watchedReader calls onStall if a single read takes longer than the limit. Time between reads does not count, because a
// download may have to wait for its turn in an archive.
type watchedReader struct {
	r       io.Reader
	limit   time.Duration
	onStall func()
}

// Read implements io.Reader.
func (w watchedReader) Read(p []byte) (int, error) {
	defer time.AfterFunc(w.limit, w.onStall).Stop()
	return w.r.Read(p)
}

// DownloadGroup writes the backup of a single group to w. If a download breaks off, it calls restart to discard what was
// written, and asks another member. restart is nil if w can't be emptied.
func (r *BackupRun) DownloadGroup(ctx context.Context, c *Client, w io.Writer, restart func() error) error {
	source := &BackupSource{run: r, canRewind: restart != nil}
	for {
		err := source.Download(ctx, c, w)
		if _, isRemote := errors.AsType[*Failure](err); !isRemote || !source.DropSender(ctx, err) {
			return err
		}
		if err := restart(); err != nil {
			return err
		}
	}
}

// Rewind empties a file that is being written.
func Rewind(f backupfile.File) error {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return f.Truncate(0)
}

// renameToName rewrites a downloaded backup so that it has the group's user-visible name in place of the group's ID.
// Only groups that package cluster manages have such names; other backups are returned unchanged.
func renameToName(c *Client, b *backupfile.Backup) (io.Reader, error) {
	if c.GroupName() == "" || string(b.Group) != c.Group() {
		return b, nil
	}
	return store.RenameExport(b, b.Cluster, c.GroupName())
}
