package placement

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"time"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/raft"
)

// advance performs the next action that the plan step s requires, such as adding or promoting a learner. It reports
// whether the step is complete.
func (j *job) advance(ctx context.Context, s Step) (done bool, err error) {
	if s.Kind == balance.StepPurge {
		return true, j.purge(ctx, s.From, s.Life)
	}
	if s.Kind == balance.StepLocate {
		return j.locate(ctx)
	}
	g, err := j.inspect(ctx)
	if err != nil {
		return false, err
	}
	switch s.Kind {
	case balance.StepMove:
		return j.move(ctx, g, s.From, s.To)
	case balance.StepAdd:
		return j.add(ctx, g, s.To, s.Voters)
	case balance.StepTransfer:
		return true, j.transfer(ctx, g, s.To)
	case balance.StepStart:
		return j.start(ctx, g, s.To)
	case balance.StepCancel:
		return j.cancel(ctx, g, s.To)
	case balance.StepRemove:
		return j.remove(ctx, g, s.From)
	case balance.StepDelete:
		return true, j.delete(ctx, g, s.From)
	case balance.StepAddress:
		return j.readdress(ctx, g, s.To)
	}
	return false, fmt.Errorf("unknown kind of step %q", s.Kind)
}

// move performs the next action of moving a replica: add a learner, let it catch up, swap it for the old replica in one
// joint change, or delete the old data.
//
// Concurrent and delayed requests are safe: each carries a configuration index, and a receiver with a newer
// configuration rejects it. The learner must store the current configuration before its promotion, so a delayed request
// can't delete a voter.
func (j *job) move(ctx context.Context, g *balance.Group, from, to raft.PeerID) (bool, error) {
	if !g.Has(from) && g.Has(to) {
		return true, j.delete(ctx, g, from)
	}
	if err := j.processes.CheckMove(g, from, to); err != nil {
		return false, outOfDate(g.Has(from), err)
	}
	if ready, err := j.prepare(ctx, g, from, to); !ready {
		return false, err
	}
	source, _ := g.Member(from)
	swap := url.Values{"remove": {string(from)}}
	swap.Set("priority", fmt.Sprintf("%s=%d", to, source.Priority))
	if !source.Learner {
		swap.Set("promote", string(to))
	}
	j.phase("changing the members")
	return false, j.change(ctx, g, swap)
}

// add performs the next action of adding a voter: it adds a learner, lets it catch up, and promotes it. It returns true
// once the voter is added, or the group has enough voters.
func (j *job) add(ctx context.Context, g *balance.Group, to raft.PeerID, voters int) (bool, error) {
	if g.Has(to) || len(g.Voters()) >= voters {
		return true, nil
	}
	if err := j.processes.CheckAdd(g, to); err != nil {
		return false, outOfDate(true, err)
	}
	if ready, err := j.prepare(ctx, g, "", to); !ready {
		return false, err
	}
	j.phase("changing the members")
	return false, j.change(ctx, g,
		url.Values{"promote": {string(to)}, "priority": {string(to) + "=0"}})
}

// cancel performs the next action of undoing an unfinished move: it removes the learner, and then deletes its data.
//
// It removes the learner only once. If the learner returns, another run has added it, and is responsible for it. Otherwise the two runs
// could undo each other's changes for ever.
func (j *job) cancel(ctx context.Context, g *balance.Group, id raft.PeerID) (bool, error) {
	if g.Incoming() == id {
		if j.removed {
			return true, nil
		}
		j.phase("removing the learner")
		err := j.change(ctx, g, url.Values{"remove": {string(id)}})
		j.removed = err == nil
		return false, err
	}
	if m, _ := g.Member(id); m.Marked() {
		return false, j.change(ctx, g, url.Values{"priority": {string(id) + "=0"}})
	}
	return true, j.delete(ctx, g, id)
}

// remove removes a voter that is down from its group. The voter's data is deleted only after the removal is committed.
// By then, a majority of the remaining voters has every entry that the removed voter had acknowledged.
func (j *job) remove(ctx context.Context, g *balance.Group, id raft.PeerID) (bool, error) {
	if !g.Has(id) {
		return true, j.delete(ctx, g, id)
	}
	if err := g.CheckRemove(id); err != nil {
		return false, outOfDate(false, err)
	}
	j.phase("changing the members")
	return false, j.change(ctx, g, url.Values{"remove": {string(id)}})
}

func outOfDate(ofTarget bool, objection error) error {
	err := fmt.Errorf("the plan is out of date: %w", objection)
	if ofTarget {
		return targetError{err}
	}
	return err
}

// prepare adds a learner on the destination process, or checks how far that learner has caught up. It is called
// repeatedly, and returns true once the learner can be promoted.
func (j *job) prepare(ctx context.Context, g *balance.Group, from, to raft.PeerID) (bool, error) {
	if err := g.CheckMoveHealth(from); err != nil {
		return false, err
	}
	switch other := g.Incoming(); other {
	case "":
		j.phase("adding a learner")
		j.added = true
		return false, j.post(ctx, g.Leader, "placement/add", url.Values{
			"learner": {string(to) + "=" + j.processes[to].Addr}, "if-index": {fmt.Sprint(g.Index)},
		}, &struct{}{})
	case to:
	default:
		return false, temporary{fmt.Errorf("another move, to %s, is unfinished", other)}
	}
	joined, err := j.start(ctx, g, to)
	// An operator's move off a process that still runs waits until its target is level, because the operator may then switch that
	// process off.
	if joined && (j.repair != nil || (from != "" && g.Down(from))) {
		err = g.CheckRepairTarget(from, to)
	} else if joined {
		err = g.CheckTarget(to)
	}
	if err != nil {
		return false, targetError{err}
	}
	return joined, nil
}

func (j *job) change(ctx context.Context, g *balance.Group, edits url.Values) error {
	edits.Set("if-index", fmt.Sprint(g.Index))
	return j.post(ctx, g.Leader, "members", edits, &struct{}{})
}

// basis returns query parameters that tell a process which version of the group's configuration a request is based on,
// so that it can reject an outdated request.
func basis(g *balance.Group, id raft.PeerID) url.Values {
	return url.Values{"id": {string(id)}, "life": {fmt.Sprint(g.Life)},
		"term": {fmt.Sprint(g.Term)}, "index": {fmt.Sprint(g.Index)}}
}

// start starts a member's replica if it is not running, and reports whether it has caught up to the current
// configuration entry. Catching up has no time limit, as long as the replica keeps applying entries or receiving
// snapshot data. Retries are an exception; see [job.noteRetry].
func (j *job) start(ctx context.Context, g *balance.Group, id raft.PeerID) (bool, error) {
	if _, member := g.Member(id); !member {
		return false, fmt.Errorf("the plan is out of date: %s is not a member", id)
	}
	q := basis(g, id)
	for _, m := range g.Voters() {
		q.Add("voter", string(m.ID)+"="+m.Addr)
	}
	q.Set("bytes", fmt.Sprint(g.Bytes))
	var c balance.CatchUp
	if err := j.post(ctx, id, "placement/start", q, &c); err != nil {
		return false, err
	}
	advanced := j.noteProgress(id, c)
	j.cutOff = g.Down(id)
	j.copying = g.Incoming() == id && !g.Down(id) && (c.Stored || !g.Broken(id))
	if hasData := c.Stored || (c.Total > 0 && c.Bytes == c.Total); j.repair != nil && j.repair.Stalls != nil && j.copying && hasData {
		j.hangs = j.repair.Stalls.IsOverdue(j.group, id, int64(c.Index)+c.Restored) && j.hasSubstitute(g)
	}
	where := fmt.Sprintf("catching up: entry %d of %d", c.Index, g.Index)
	if c.Total > 0 {
		where = fmt.Sprintf("copying the snapshot: %d of %d bytes", c.Bytes, c.Total)
	}
	if c.Restored > 0 && c.Bytes == c.Total && c.Index == 0 {
		where = fmt.Sprintf("restoring the snapshot: %d bytes", c.Restored)
	}
	retry := j.retries.note(c)
	// A replica on a full disk gets no vote, although it may keep applying entries for as long as its log has allocated room. The
	// leader's report is not enough, because it does not tell a full disk from a backlog that the replica is working off.
	waitsForRoom := c.Joined && c.DiskFull && g.Incoming() == id && g.HasFullDisk(id)
	if retry == nil && !waitsForRoom {
		j.retrySince, j.leavesRetry = time.Time{}, false
	}
	switch {
	case waitsForRoom:
		j.noteRetry(g)
		return false, g.CheckTarget(id)
	case c.Joined:
		return true, nil
	case retry != nil:
		j.noteRetry(g)
		return false, temporary{fmt.Errorf("%s can't catch up: %w", id, retry)}
	case advanced:
		j.phase(where)
		return false, nil
	}
	return false, cmp.Or[error](g.CheckTarget(id), temporary{fmt.Errorf("%s is %s", id, where)})
}

// noteRetry takes back the progress that a new replica has made by retrying, so that the step times out, and gets another
// destination.
//
// The only destination is kept, because an operator may be enlarging its disk. An operator's step then waits for as long as the
// replica retries. A repair's step still times out, so that the next plan sees new processes, but leaves the replica in place.
func (j *job) noteRetry(g *balance.Group) {
	if j.retrySince.IsZero() {
		j.retrySince = time.Now()
	}
	j.leavesRetry = j.hasSubstitute(g)
	if j.leavesRetry {
		j.progressed, j.copying = j.retrySince, false
	} else if j.repair != nil {
		j.progressed = j.retrySince
	}
}

// noteProgress reports whether a new replica has made progress since its last report.
func (j *job) noteProgress(id raft.PeerID, c balance.CatchUp) bool {
	before := j.reached
	j.reached = c
	if c.Bytes > before.Bytes || c.Copied > before.Copied {
		j.targets.noteCopy(id)
	}
	if c.Index > before.Index || c.Bytes > before.Bytes || c.Restored > before.Restored {
		j.progressed = time.Now()
		return true
	}
	// A process downloads only a few snapshots at a time, so this replica may be waiting in a queue. Don't let it time
	// out while its process is receiving data for any snapshot.
	if at := j.targets.lastCopy(id); c.Bytes < c.Total && at.After(j.progressed) {
		j.progressed = at
	}
	return false
}

// delete deletes the group's data on the given process, unless that process is a member of the group. A process that is
// down is left for a later cleanup.
func (j *job) delete(ctx context.Context, g *balance.Group, id raft.PeerID) error {
	if _, member := g.Member(id); member || j.processes[id] == nil || !j.processes[id].Managed {
		return nil
	}
	j.phase("deleting the data on " + string(id))
	q := basis(g, id)
	q.Set("life", fmt.Sprint(j.processes.LifeOn(g, id)))
	if recovery := j.processes.Recovery(g, id); recovery != "" {
		q.Set("recovery", recovery)
	}
	return j.post(ctx, id, "placement/delete", q, &struct{}{})
}

// purge makes a process delete its replica of a deleted group. The request has the highest possible term and index, so
// that it is never rejected as outdated.
//
// Processes normally clean up by themselves. A replica that has not learned its group's unique ID can't.
func (j *job) purge(ctx context.Context, id raft.PeerID, life uint64) error {
	if !j.notices.Deleted(j.group, life) {
		return errors.New("no process that answers knows that the group is deleted")
	}
	if j.processes[id] == nil {
		// The process is down. It will delete the replica itself when it comes back and learns that the group is
		// deleted.
		return nil
	}
	j.phase("deleting the data on " + string(id))
	end := &balance.Group{Life: j.processes.LifeToPurge(j.group, life, id), Term: math.MaxInt64, Index: math.MaxInt64}
	return j.post(ctx, id, "placement/delete", basis(end, id), &struct{}{})
}

func (j *job) transfer(ctx context.Context, g *balance.Group, to raft.PeerID) error {
	if g.Leader == to {
		return nil
	}
	if m, ok := g.Member(to); !ok || m.Learner {
		return fmt.Errorf("the plan is out of date: %s is not a voter", to)
	}
	// A cluster's repair also moves leaders off drained processes while a minority of the voters is unusable.
	if err := g.CheckHealth(g.Leader); err != nil && (j.repair == nil || !g.CanElect(to)) {
		return err
	}
	j.phase("transferring leadership")
	return j.post(ctx, g.Leader, "transfer", url.Values{"to": {string(to)}}, &struct{}{})
}
