package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

// This file finds a member that gives a backup. A hanging disk looks like a large snapshot, so a slow member's request is
// left open while the next member is asked, and the first backup that begins is used. Asking too early thus costs only a
// needless snapshot.

const (
	// A member is asked alone for BasePatience, plus a second for each patienceBytes of its state.
	BasePatience  = 30 * time.Second
	patienceBytes = 1 << 20
	// timeoutShares limits that time to a fraction of the remaining --timeout. Two hanging members of five then leave the
	// third half of the time that a cluster's group gets.
	timeoutShares = 8
)

// backupOffer is a request for a backup to one member.
type backupOffer struct {
	addr string
	// status is nil if the address has not answered like a running member.
	status *Status
	// applied is the member's applied index. It is 0 if it is unknown, or if the member has declined to give any backup.
	applied raft.Index
	// patience is how long the member may send nothing before another one is asked.
	patience time.Duration
	// isIrreplaceable is true if the members' states differ, so that the operator has chosen this member for its state.
	isIrreplaceable bool
	// isBehind is true if the member has applied less than one that it replaces. It must then catch up despite --stale, because
	// without a quorum, the operator may have chosen the only survivor that has the latest writes.
	isBehind bool
	// cancel ends the request, and closes its response.
	cancel context.CancelCauseFunc

	// One of these fields is set when the request has its answer. unreachable means that nothing was sent.
	backup      *backupfile.Backup
	refusal     *Failure
	unreachable error
}

func (s *BackupSource) newOffer(member *Client, st *Status) *backupOffer {
	o := &backupOffer{addr: member.Addrs()[0], status: st, isIrreplaceable: s.run.diverged}
	var bytes int64
	if st != nil {
		o.applied = st.Log.Applied
		if st.Snapshot != nil {
			bytes = st.Snapshot.Bytes
		}
		if st.Store != nil {
			bytes = max(bytes, st.Store.Bytes)
		}
		if st.Verification != nil && slices.Contains(st.Verification.Disputed, st.ID) {
			o.isIrreplaceable = true
		}
	}
	o.patience = (time.Until(member.Deadline()) / timeoutShares).Round(time.Millisecond)
	// With --stale, the next member may have an older state, so the first one gets its whole share.
	if !s.run.stale {
		o.patience = min(o.patience, BasePatience+time.Duration(bytes/patienceBytes)*time.Second)
	}
	return o
}

// mostApplied returns the highest applied index among the offers and the earlier senders.
func (s *BackupSource) mostApplied(offers []*backupOffer) raft.Index {
	s.run.mu.Lock()
	defer s.run.mu.Unlock()
	most := s.sentApplied
	for _, o := range offers {
		most = max(most, o.applied)
	}
	return most
}

// overdue returns a channel that fires when the next member should be asked too.
func (o *backupOffer) overdue() <-chan time.Time {
	isStall := func(f Finding) bool { return f.Member == o.status.ID && f.Kind == health.Stalled }
	switch {
	case o.isIrreplaceable:
		return nil
	case o.status != nil && slices.ContainsFunc(o.status.Verdict().Problems, isStall):
		return time.After(min(o.patience, ReadTime))
	}
	return time.After(o.patience)
}

// await sends the request, and reads the response up to the end of the backup's header.
func (o *backupOffer) await(ctx context.Context, member *Client, r Request) {
	if o.isBehind {
		r.Parameters = maps.Clone(r.Parameters)
		r.Parameters.Del("stale")
	}
	response, connected, err := member.Send(ctx, o.addr, r)
	if err != nil && connected {
		o.refusal = r.lost(err)
		return
	}
	if err != nil {
		o.unreachable = err
		return
	}
	if o.refusal = RefusalOf(o.addr, response); o.refusal != nil {
		o.refusal.Changed, o.refusal.Code = "no", ExitFailed
		if o.isBehind {
			o.refusal.Text = fmt.Sprintf("%s has an older state; to accept that, name only its address: %s", o.addr, o.refusal.Text)
		}
		return
	}
	context.AfterFunc(ctx, func() { response.Body.Close() })
	b, err := backupfile.Open(causeReader{ctx, response.Body})
	if err != nil {
		o.refusal = InContext(Failed(fmt.Errorf("read the answer: %w", err), CheckAddress))
		return
	}
	o.backup = b
}

// causeReader fails with the cause of its context's end. A read that races with Close would report only a closed connection.
type causeReader struct {
	ctx context.Context
	r   io.Reader
}

// Read implements io.Reader.
func (c causeReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	if err != nil && err != io.EOF {
		err = cmp.Or(context.Cause(c.ctx), err)
	}
	return n, err
}

// findOffer returns the first offer whose backup has begun. Like [Call], it waits for a member that is starting.
func (s *BackupSource) findOffer(ctx context.Context, c *Client, r Request) (*backupOffer, error) {
	for end := time.Now().Add(min(AnswerTime, time.Until(c.Deadline()))); ; {
		o, err := s.askInTurn(ctx, c, r)
		f, refused := errors.AsType[*Failure](err)
		if !refused || !f.Starting || time.Until(end) <= ConfirmPause || !Sleep(ctx, ConfirmPause) {
			return o, err
		}
	}
}

// askInTurn asks one more member whenever a request has failed or is overdue.
func (s *BackupSource) askInTurn(ctx context.Context, c *Client, r Request) (*backupOffer, error) {
	var open, refused []*backupOffer
	var silent error
	answered := make(chan *backupOffer)
	defer func() {
		for _, o := range open {
			o.cancel(nil)
		}
		for range open {
			<-answered
		}
	}()
	for queue, hasSearched := s.candidates(c), false; ; {
		if len(queue) == 0 && !hasSearched {
			queue, hasSearched = s.unnamedCandidates(ctx, c), true
		}
		var overdue <-chan time.Time
		if len(queue) > 0 {
			member := queue[0]
			st, err := member.Probe(ctx, member.Addrs()[0], len(queue))
			queue = queue[1:]
			switch {
			case errors.Is(err, ErrHost):
				return nil, err
			case IsAbsent(err):
				continue
			case err != nil:
				silent = errors.Join(silent, err)
				s.run.PassOver(member.Addrs()[0], nil)
				continue
			}
			o := s.newOffer(member, st)
			o.isBehind = s.run.stale && o.applied < s.mostApplied(slices.Concat(open, refused))
			asking, cancel := context.WithCancelCause(ctx)
			o.cancel, open, overdue = cancel, append(open, o), o.overdue()
			go func() {
				o.await(asking, member, r)
				answered <- o
			}()
		}
		if len(open) == 0 {
			return nil, s.explain(c, refused, silent)
		}
		var o *backupOffer
		select {
		case <-overdue:
			continue
		case o = <-answered:
		}
		at := slices.Index(open, o)
		open = slices.Delete(open, at, at+1)
		if o.backup != nil {
			for _, overtaken := range open[:at] {
				s.run.PassOver(overtaken.addr, errors.New("its backup did not begin in time: check its disk"))
			}
			return o, nil
		}
		o.cancel(nil)
		switch {
		case o.unreachable != nil:
			silent = errors.Join(silent, o.unreachable)
			s.run.PassOver(o.addr, nil)
		case o.refusal.Local: // A witness, for instance, refuses without being at fault.
			o.applied = 0
			refused = append(refused, o)
		case o.isIrreplaceable:
			return nil, o.refusal
		default:
			refused = append(refused, o)
			s.run.PassOver(o.addr, o.refusal)
		}
	}
}

// explain returns the error for a backup that no member has given. It lists each distinct reason.
func (s *BackupSource) explain(c *Client, refused []*backupOffer, silent error) error {
	s.run.mu.Lock()
	defer s.run.mu.Unlock()
	var chief *Failure
	var reasons []string
	if s.firstBreak != nil {
		chief, reasons = InContext(s.firstBreak), []string{s.firstBreak.Error()}
	}
	starting, soon := false, false
	for _, o := range refused {
		// Prefer the advice of a member that could have given a backup. Other errors may come from a proxy.
		if chief == nil || (chief.Local && o.status != nil) {
			chief = o.refusal
		}
		if !slices.Contains(reasons, o.refusal.Text) {
			reasons = append(reasons, o.refusal.Text)
		}
		starting = starting || IsStarting(o.status, o.refusal)
		soon = soon || o.refusal.Soon
	}
	if chief == nil {
		return c.Unanswered(silent)
	}
	all := *chief
	all.Text, all.Starting, all.Soon = strings.Join(reasons, "\n"), starting, soon || starting
	return &all
}
