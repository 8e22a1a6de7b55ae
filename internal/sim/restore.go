package sim

import (
	"bytes"
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// restore simulates one attempt to restore a backup into the running group. The production type member.Restore decides
// which chunks of the backup to propose.
type restore struct {
	c *Cluster
	m *member
	// life is the member's restart counter, m.Life, when the restore began. If the counter changes, the member has
	// stopped, and the restore ends.
	life    uint64
	id      uint64
	backup  []byte
	sum     uint32
	machine *decide.Restore
	// lastAt is when the backup's final chunk was first proposed, and ackedAt is when it was acknowledged. Each is 0
	// until then.
	lastAt  time.Duration
	ackedAt time.Duration

	// interrupted makes the member fail while it test-loads the backup, before the backup is sent to the group.
	interrupted bool
}

// chunk is a piece of a backup that is proposed as one log entry while the backup is restored.
type chunk struct {
	r     *restore
	body  message.RestoreChunk
	at    raft.LogID
	value any
	// result is the error that applying the chunk returned, or nil.
	result error
}

// maxChunks is the size, in log entries, of the largest backup that the simulator restores.
const maxChunks = 60

// maxAhead limits how far a backup's index may exceed the restoring member's log. Such a backup imitates one from
// another group. A backup for which the log is to skip ahead is further ahead, by up to as much again.
const maxAhead = 256

// restoreOld takes a backup now, and has some member restore it later.
func (c *Cluster) restoreOld(e *episode) {
	r := c.backup(c.pickMember(e), e)
	if r == nil {
		return
	}
	c.after(e.span, func() {
		m := c.members[swarm.Scale(e.sides[4], len(c.members))]
		if !m.up() || !c.firing || m.Witness {
			return
		}
		r.begin(m)
		if patience := time.Duration(e.sides[5] * float64(30*c.swarm.Election)); e.sides[6] < 0.3 {
			c.after(patience, func() { r.end(e.sides[7] < 0.7) })
		}
	})
}

// backup exports m's newest snapshot as a backup, and returns a restore operation for it that has not begun yet. It
// returns nil if m has no snapshot, or if the snapshot is too large.
func (c *Cluster) backup(m *member, e *episode) *restore {
	if !m.up() {
		return nil
	}
	newest, ok := m.snapshots.Files.Newest()
	if !ok {
		return nil
	}
	var backup bytes.Buffer
	if err := m.snapshots.Files.Export(&backup, newest.Last); err != nil {
		m.snapshots.ReplaceDamaged()
		return nil
	}
	size := c.swarm.Limits.MaxCommandBytes - message.RestoreHead
	if backup.Len() > maxChunks*size {
		return nil
	}
	r := &restore{c: c, id: checkers.Mix(c.Seed ^ uint64(c.now) | 1), backup: backup.Bytes()}
	bad := c.fire(swarm.BadBackup, 0, e.sides[0] < c.swarm.Rate[swarm.BadBackup])
	wrong := bad && e.more > 0.5 // the operator has picked a backup of another program
	if wrong {
		r.backup = m.snapshots.WrongFile(newest)
	}
	r.interrupted = e.which > 0.8
	r.summarize(bad && !wrong, e)
	last := newest.Last.Index
	if r.id%4 == 0 { // pretend that the backup comes from an earlier group with a longer log
		last = m.snapshots.At() + raft.Index(r.id>>8%maxAhead)
	}
	skips := r.id%8 == 0 || c.Skips
	if skips {
		last = m.snapshots.At() + maxAhead + raft.Index(r.id>>8%maxAhead)
	}
	r.machine = decide.NewRestore(r.id, last, int64(len(r.backup)), r.sum, size)
	if skips {
		r.machine.SkipAbove(0)
	}
	c.history.TakenAt(r.id, last)
	state := c.history.StateAt(newest.Last.Index)
	c.history.Backup(r.id, &state)
	if wrong {
		c.history.Unreadable(r.id)
	} else if bad {
		r.skipTrial()
		c.history.Backup(r.id, nil)
	}
	return r
}

// skipTrial skips the test load of the backup that normally precedes a restore, by pretending that the test succeeded.
// Stored logs of early releases have such restores.
func (r *restore) skipTrial() {
	for range 2 {
		p, _ := r.machine.Next(r.c.now)
		r.machine.Settled(r.c.now, p.Chunk.Number, 0, &apply.Verdict{}, nil)
	}
}

// begin starts to send the backup from a member that is up.
func (r *restore) begin(m *member) {
	r.m, r.life = m, m.Life
	r.c.restores = append(r.c.restores, r)
	r.c.report.Snapshots.Backups++
	m.note("restores", r.id, uint64(len(r.backup)))
	m.snapshots.Applier.Try = m.try
	r.send()
}

// try checks that the state machine can load a backup, before that backup is sent to all members. Only the member that
// started the restore does this check. On other members try returns nil.
func (m *member) try(t apply.Trial) *apply.Verdict {
	for _, r := range m.c.restores {
		if r.m != m || r.life != m.Life || r.machine.TrialID() != t.ID {
			continue
		}
		v := m.snapshots.Try(t, r.backup, r.interrupted)
		if v != nil {
			m.c.history.Tried(m.Member, r.id, v.Err, m.snapshots.At(), &m.snapshots.Machine.State)
		}
		return v
	}
	return nil
}

// formats is the size of a backup's header, which holds its format versions. The simulator never corrupts these bytes,
// because an unknown format would stop the member.
const formats = 24

// summarize computes the backup's checksum. If bad is set, it flips one bit of the backup, either before or after
// computing the checksum.
func (r *restore) summarize(bad bool, e *episode) {
	at := formats + swarm.Scale(e.sides[1], len(r.backup)-formats)
	if bad && e.sides[2] < 0.7 {
		r.backup[at] ^= 1 << swarm.Scale(e.sides[3], 8)
	}
	r.sum = raft.Checksum(r.backup)
	if bad && e.sides[2] >= 0.7 {
		r.backup[at] ^= 1 << swarm.Scale(e.sides[3], 8)
	}
}

// send proposes as many chunks of the backup as flow control allows, and schedules itself to run again at the restore's
// next deadline.
func (r *restore) send() {
	if r.m.Life != r.life || !r.c.firing {
		r.machine.End(errCrashed)
		r.report()
	}
	for {
		p, ok := r.machine.Next(r.c.now)
		if !ok {
			break
		}
		if p.Chunk.Last && r.lastAt == 0 {
			r.lastAt = r.c.now
		}
		p.Chunk.Data = r.backup[p.Offset : p.Offset+int64(p.Length)]
		r.m.proposeChunk(&p.Chunk, &chunk{r: r, body: p.Chunk})
	}
	if at, ok := r.machine.Deadline(); ok {
		r.m.after(max(at-r.c.now, 0), r.send)
	}
}

func (m *member) proposeChunk(body *message.RestoreChunk, k *chunk) {
	o := m.c.newOp(nil, m, 0, true)
	o.Chunk, o.chunk = true, k
	data := body.Encode()
	o.Bytes = len(data)
	m.propose([]*op{o}, []core.Proposal{{Data: data, Kind: raft.EntryRestore}})
}

func (k *chunk) applied(at raft.LogID, value any) {
	k.at, k.value = at, value
	k.result, _ = value.(error)
}

// settled handles the outcome of proposing one chunk of a backup, and continues the restore.
func (k *chunk) settled(f checkers.Fate) {
	r := k.r
	if r == nil {
		// The proposal was a request to abort a restore, and nobody waits for its outcome.
		return
	}
	var err error
	switch f {
	case checkers.Acked:
	case checkers.NotAppended:
		err = &raft.Error{Op: "apply", Outcome: raft.NotAppended, Err: raft.ErrNoLeader}
	default:
		err = &raft.Error{Op: "apply", Outcome: raft.Unknown, Err: raft.ErrLeadershipLost}
	}
	_, _, before := r.machine.Outcome()
	r.machine.Settled(r.c.now, k.body.Number, k.at.Index, k.value, err)
	outcome, _, over := r.machine.Outcome()
	if over && !before && err == nil && k.body.Last && !errors.Is(k.result, apply.ErrRestoreEnded) {
		r.c.history.ChunkAcked(r.id, k.at.Index, k.result != nil)
		if outcome == raft.Committed {
			r.ackedAt = r.c.now
			r.c.report.Snapshots.Restored++
		}
	}
	r.report()
	if r.m.Life == r.life {
		r.m.after(0, r.send)
	}
}

// report tells the checkers whether the backup was restored. It does nothing while the restore is in progress.
func (r *restore) report() {
	if outcome, _, over := r.machine.Outcome(); over {
		r.c.history.RestoreEnded(r.id, outcome)
	}
}

// end stops restoring the backup. If announce is set, it proposes an entry that aborts the restore on all members.
// Otherwise the members must detect that the restore was abandoned.
func (r *restore) end(announce bool) {
	if _, _, over := r.machine.Outcome(); !over && r.m.Life == r.life && announce && r.c.firing {
		r.m.abandon(r.machine.Pending())
	}
	r.machine.End(errImpatient)
	r.report()
}

var errCrashed = errors.New("the member that sends the backup has stopped")

// abandon proposes a log entry that makes all members abort the backup restore with the given ID.
func (m *member) abandon(id uint64) {
	m.c.report.Snapshots.Abandoned++
	m.proposeChunk(&message.RestoreChunk{ID: id, Abandon: true}, &chunk{})
}

// settleRestores aborts any restore of a backup that is still unfinished after the faults have ended.
func (c *Cluster) settleRestores(deadline time.Duration) {
	for _, m := range c.group() {
		for {
			_, err := m.snapshots.Applier.Pin(true)
			var r *apply.RestoringError
			if !errors.As(err, &r) {
				break
			}
			c.check(c.now < deadline, "I33 convergence",
				"not within %v of healing: no restore in progress%s", deadline, c.summary())
			if l := c.leader(); l != nil {
				l.abandon(r.ID)
			}
			c.runUntil(min(deadline, c.now+c.swarm.Election/4))
		}
	}
}

// interruptGap may cut off a leader that has just appended a gap, together with some followers. Other faults seldom
// hit the moment at which only a minority has a gap. The leader may then also lose the snapshot that explains its gap.
func (c *Cluster) interruptGap(leader *member) {
	if !c.Skips || c.Script != nil || !c.firing || !leader.draw.Chance(0.6) {
		return
	}
	others := c.others(leader.Index)
	n := leader.draw.Pick(max(len(others)/2, 1))
	c.cutFor(time.Duration(1+leader.draw.Pick(5))*c.swarm.Election, append([]int{leader.Index}, others[:n]...), others[n:])
	if leader.draw.Chance(0.5) {
		leader.after(c.swarm.Election/2, func() {
			if c.firing && c.mayDamage(leader) && leader.snapshots.DamageMarker() {
				leader.crash(true, 0)
			}
		})
	}
}
