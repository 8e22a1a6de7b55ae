package replica

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// Nothing tells a long command from one that never returns. Unless the user has set a limit, the command's caller decides:
// a member whose trial takes long asks all members whether a caller still waits for that command. The caller may be on
// any of them, may have retried through another one, and may outlast the leadership in which the trial began.

// maxSearches is how many searches in a row must find no caller before a trial is abandoned. They are an election timeout
// apart, which leaves a client time to retry.
const maxSearches = 3

// callers lists the calls of atomic commands that are under way on this member.
type callers struct {
	mu    sync.Mutex
	slots []caller
	// free has the numbers of the unused slots. The numbers count from 1.
	free []int
}

type caller struct {
	// command is nil in an unused slot.
	command []byte
	since   time.Duration
}

// keptSlots is how many slots an idle member keeps.
const keptSlots = 64

// addCaller lists a call, and returns its slot, or 0 if the command gets no trial. It retains cmd until [callers.remove].
func (r *Replica) addCaller(cmd []byte) (slot int) {
	if r.opts.Typed == nil {
		return 0
	}
	if _, needsTrial := r.opts.Typed.Prepare(cmd); !needsTrial {
		return 0
	}
	all, c := &r.callers, caller{cmd, r.now()}
	all.mu.Lock()
	defer all.mu.Unlock()
	last := len(all.free) - 1
	if last < 0 {
		all.slots = append(all.slots, c)
		return len(all.slots)
	}
	slot, all.free = all.free[last], all.free[:last]
	all.slots[slot-1] = c
	return slot
}

func (all *callers) remove(slot int) {
	if slot == 0 {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	all.slots[slot-1], all.free = caller{}, append(all.free, slot)
	if len(all.free) == len(all.slots) && len(all.slots) > keptSlots {
		all.slots, all.free = nil, nil
	}
}

// hasCaller answers a request with [member.OpFindCaller].
func (r *Replica) hasCaller(req *member.AdminRequest) bool {
	now := r.now()
	r.callers.mu.Lock()
	defer r.callers.mu.Unlock()
	return slices.ContainsFunc(r.callers.slots, func(c caller) bool {
		if c.command == nil || now-c.since < req.Patience {
			return false
		}
		id, _ := r.opts.Typed.RequestID(c.command)
		return id == req.ID
	})
}

// trialWatch follows the command that is running on trial.
type trialWatch struct {
	mu sync.Mutex
	// serial counts the calls of [Replica.noteTrying].
	serial  uint64
	running watchedTrial
	// isArmed is set while a call of [Replica.checkTrial] is scheduled or under way.
	isArmed bool
}

type watchedTrial struct {
	// command is nil if none is running.
	command []byte
	since   time.Duration
	// misses counts the latest searches in a row that have found no caller.
	misses int
	// isUnsure is set if the latest search has met a member whose release can't answer.
	isUnsure bool
}

func (t watchedTrial) isAwaited() bool   { return t.command != nil && t.misses < maxSearches }
func (t watchedTrial) isAbandoned() bool { return t.misses >= maxSearches && !t.isUnsure }

func (w *trialWatch) load() watchedTrial {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.running
}

// noteTrying is the value of message.Trial.Trying. If the user has set a limit, no trial is awaited or abandoned.
func (r *Replica) noteTrying(cmd []byte) {
	if r.opts.HangTimeout != 0 {
		return
	}
	w := &r.trialWatch
	w.mu.Lock()
	defer w.mu.Unlock()
	w.serial++
	w.running = watchedTrial{command: cmd, since: r.now()}
	r.armTrialWatch()
}

// armTrialWatch schedules the next check if a command is running. The caller holds r.trialWatch.mu.
func (r *Replica) armTrialWatch() {
	if w := &r.trialWatch; w.running.command != nil && !w.isArmed {
		w.isArmed = true
		time.AfterFunc(r.ElectionTimeout(), func() { r.Go(r.checkTrial) })
	}
}

// checkTrial searches for the caller of a command that has been on trial for an election timeout.
func (r *Replica) checkTrial() {
	w := &r.trialWatch
	w.mu.Lock()
	t, serial := w.running, w.serial
	w.mu.Unlock()

	if age := r.now() - t.since; t.command != nil && age >= r.ElectionTimeout() {
		found, isUnsure := r.findCaller(t.command, age)
		t.misses, t.isUnsure = t.misses+1, isUnsure
		if found {
			t.misses = 0
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.serial == serial {
		w.running = t
	}
	w.isArmed = false
	if r.life.Err() == nil {
		r.armTrialWatch()
	}
}

// findCaller reports whether any member has a caller of a command whose trial has the given age. A member that does not
// answer counts as having none.
func (r *Replica) findCaller(cmd []byte, age time.Duration) (found, isUnsure bool) {
	id, hasKey := r.opts.Typed.RequestID(cmd)
	req := member.AdminRequest{Op: member.OpFindCaller, ID: id}
	if !hasKey {
		// An equal command that was sent after the trial began is another request. Clocks may differ in speed.
		req.Patience = age - age/10
	}
	found = r.hasCaller(&req)
	// Members with another library's protocol forward no commands.
	if found || r.opts.foreign() != nil {
		return found, false
	}
	// Only the fields of other operations can be invalid.
	body, _ := member.EncodeAdminRequest(&req)
	ctx, cancel := context.WithTimeout(r.life, r.ElectionTimeout())
	defer cancel()
	view := r.View()
	others := slices.DeleteFunc(slices.Concat(view.Configuration.Members(), view.Relocated), func(p raft.Peer) bool {
		return p.ID == r.opts.ID
	})
	answers := make(chan adminAnswer, len(others))
	for _, p := range others {
		context.AfterFunc(ctx, r.sendAdmin(member.AdminAttempt{To: p, Bytes: body}, answers))
	}
	for range others {
		answer := <-answers
		if answer.err == nil {
			reply, err := member.DecodeAdminReply(answer.reply)
			found, isUnsure = found || reply.Pending, isUnsure || err != nil || reply.Err != nil
		}
	}
	return found, isUnsure
}
