package backup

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

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/remote"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/raft"
	store "github.com/jraft-go/jraft/snapshot"
)

// This file downloads a group's backup, and remembers which members have failed to give one. offer.go finds the
// member to download from.

// backupRun holds what the downloads of one command have learned about the processes.
type backupRun struct {
	stale, diverged bool

	mu sync.Mutex
	// passedOver has the addresses that have failed or were too slow, with the reason to warn about, if any. They are asked
	// last, so that one hanging disk does not delay each of a thousand groups.
	passedOver map[string]error
}

func newBackupRun(flags backupFlags) *backupRun {
	return &backupRun{stale: flags.stale, diverged: flags.diverged, passedOver: map[string]error{}}
}

func (r *backupRun) passOver(addr string, reason error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.passedOver[addr] = cmp.Or(r.passedOver[addr], reason)
}

// warn names the members that have failed. Call it after the last download.
func (r *backupRun) warn(w io.Writer) {
	for _, addr := range slices.Sorted(maps.Keys(r.passedOver)) {
		if reason := r.passedOver[addr]; reason != nil {
			fmt.Fprintf(w, "warning: another member was used in place of %s: %s\n", cli.Printable(addr), cli.Printable(reason.Error()))
		}
	}
}

// sourcesOf returns a source for each group.
func (r *backupRun) sourcesOf(groups []raft.GroupID, canRewind bool) map[raft.GroupID]*backupSource {
	all := map[raft.GroupID]*backupSource{}
	for _, g := range groups {
		all[g] = &backupSource{run: r, canRewind: canRewind}
	}
	return all
}

// backupSource gets one group's backup from any of its members.
type backupSource struct {
	run *backupRun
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

// dropSender reports whether another member should be tried after a download has failed with the given error. The caller
// then discards what was written, and calls download again.
func (s *backupSource) dropSender(ctx context.Context, cause error) bool {
	s.run.mu.Lock()
	defer s.run.mu.Unlock()
	if s.sender == "" || ctx.Err() != nil {
		return false
	}
	s.run.passedOver[s.sender] = cause
	s.brokenOff, s.firstBreak, s.sender = append(s.brokenOff, s.sender), cmp.Or(s.firstBreak, cause), ""
	return true
}

// candidates returns a client for each of c's addresses that may still be asked, in the order in which to ask them.
func (s *backupSource) candidates(c *remote.Client) []*remote.Client {
	s.run.mu.Lock()
	defer s.run.mu.Unlock()
	var first, last []*remote.Client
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
func (s *backupSource) unnamedCandidates(ctx context.Context, c *remote.Client) []*remote.Client {
	// The search changes its client, so it gets a copy.
	return s.candidates(c.At(c.Addrs()...).Others(ctx))
}

// download copies a backup from one of c's members to w, and verifies it on the way.
func (s *backupSource) download(ctx context.Context, c *remote.Client, w io.Writer) error {
	r := remote.Request{Path: "/backup", Parameters: url.Values{}, Harmless: true}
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
		return cli.Failed(err, "repeat the command with a file in place of the pipe, so that it can start over with another member")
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

// downloadGroup writes the backup of a single group to w.
func (t *taker) downloadGroup(ctx context.Context, run *backupRun, w io.Writer) error {
	var received cli.Meter
	defer t.output.ShowProgress(ctx, received.Line("received"))()
	file, isFile := w.(backupfile.File)
	source := &backupSource{run: run, canRewind: isFile}
	for {
		err := source.download(ctx, t.client, io.MultiWriter(w, &received))
		if _, isRemote := errors.AsType[*cli.Failure](err); !isRemote || !source.dropSender(ctx, err) {
			return err
		}
		received.Store(0)
		if err := rewind(file); err != nil {
			return err
		}
	}
}

// rewind empties a file that is being written.
func rewind(f backupfile.File) error {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return f.Truncate(0)
}
