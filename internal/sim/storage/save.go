package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/sim/register"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// save is a snapshot being taken. A point-in-time copy of the state is written step by step while entries continue to
// be applied.
type save struct {
	s     *Snapshots
	cut   apply.Cut
	state *register.Pinned
	w     snapshot.Writer
	meta  raft.SnapshotMeta
	steps []func() error
	// skips is set if the log is to skip ahead to this snapshot.
	skips bool
}

func (s *Snapshots) policy() snapshot.Policy {
	p := snapshot.Policy{Entries: -1, Bytes: -1}
	if s.every > 0 {
		p.Entries = s.every
	}
	return p
}

// SetPolicy changes the mean number of entries between two snapshots, until the member restarts.
func (s *Snapshots) SetPolicy(every int) {
	s.every = every
	s.schedule.SetPolicy(s.policy())
	s.wakeSaver()
}

// overdue reports whether so many entries were applied that an automatic snapshot should have been taken by now. It
// allows 25% extra, because the snapshot interval has jitter. It returns false while the snapshot schedule is backing
// off, for example after a failure.
func (s *Snapshots) overdue() bool {
	if at, waits := s.schedule.Deadline(); waits && at > s.scheduleClock() {
		return false
	}
	newest, _ := s.Files.Newest()
	most := raft.Index(s.every) * 5 / 4
	return most > 0 && s.Applier.Applied() > newest.Last.Index+most
}

// Applied reports the applied index to the snapshot schedule, and triggers a snapshot if one is due.
func (s *Snapshots) Applied() {
	s.schedule.Applied(s.Applier.Applied(), s.Applier.AppliedBytes())
	if s.schedule.Due(s.scheduleClock()) {
		s.wakeSaver()
	}
}

// Offer schedules a snapshot that the core has requested for a follower.
func (s *Snapshots) Offer() {
	s.schedule.Offer()
	s.wakeSaver()
}

// ReplaceDamaged schedules a new snapshot if the store has discarded its newest snapshot as corrupt.
func (s *Snapshots) ReplaceDamaged() {
	if newest, _ := s.Files.Newest(); s.schedule.CheckNewest(newest.Last.Index) {
		s.wakeSaver()
	}
}

// SaveFails returns the result of [member.SaveSchedule.Fails].
func (s *Snapshots) SaveFails() bool { return s.schedule.Fails(s.scheduleClock()) }

// MakeRoom schedules a snapshot because the log needs space.
func (s *Snapshots) MakeRoom() {
	s.schedule.Replace()
	s.wakeSaver()
}

// Request schedules a snapshot that a user has requested.
func (s *Snapshots) Request() {
	s.schedule.Ask(s.database != nil && s.draw.Chance(0.5))
	s.wakeSaver()
}

func (s *Snapshots) wakeSaver() { s.env.After(0, s.runSaver) }

// runSaver begins a snapshot if the schedule calls for one, or else sets a timer for the schedule's deadline.
func (s *Snapshots) runSaver() {
	if s.beginSkip() {
		return
	}
	for rounds := 0; ; rounds++ {
		newest, _ := s.Files.Newest()
		step := s.schedule.Next(s.scheduleClock(), s.Applier.Applied(), newest)
		if step == member.SaveWait {
			break
		}
		s.env.check(rounds < 10, "I31 bounds", "m%d tries to take a snapshot without end", s.env.Index)
		if step == member.SaveBegin && s.begin() {
			return
		}
	}
	if at, ok := s.schedule.Deadline(); ok && at != s.wakeSaverAt {
		s.wakeSaverAt = at
		s.at(at, s.runSaver)
	}
}

// end finishes an attempt to take a snapshot, and reports its result to the snapshot schedule.
func (s *Snapshots) end(err error) {
	if s.save != nil {
		s.env.report(func() { s.env.Levels.Saving = false })
	}
	s.save = nil
	var restoring *apply.RestoringError
	if errors.As(err, &restoring) {
		s.env.Report.Snapshots.Postponed++
	}
	if _, orphaned := s.schedule.End(s.scheduleClock(), err); orphaned != nil {
		s.env.Abandon(orphaned.ID)
	}
}

// begin starts a snapshot of the applied state, unless that state can't be captured now.
func (s *Snapshots) begin() (begun bool) {
	env := s.env
	env.check(s.save == nil, "I31 bounds", "m%d takes two snapshots at once", env.Index)
	cut, err := s.Applier.Pin(s.schedule.WithState())
	if err != nil {
		env.check(errors.Is(err, raft.ErrBusy), "I26 snapshot equivalence", "m%d: pin: %v", env.Index,
			err)
		s.end(err)
		return false
	}
	v := s.newSave(cut)
	s.save = v
	env.report(func() { env.Levels.Saving = !cut.Mark })
	env.Note("saves", uint64(cut.Last.Index))
	s.run(v.steps[0], v.next)
	return true
}

func (s *Snapshots) newSave(cut apply.Cut) *save {
	v := &save{s: s, cut: cut, steps: []func() error{nil}}
	v.steps[0] = v.create
	if !cut.Mark {
		v.state = cut.Saver.(*register.Pinned)
		v.steps = append(v.steps, v.write(2), v.write(1))
		if n := s.env.Swarm.SnapshotPadding; n > 0 {
			v.state.Stream = append(v.state.Stream, make([]byte, n)...)
		}
	}
	if v.state != nil && v.state.User != nil {
		v.steps = append(v.steps, func() error { return v.state.User.Save(context.Background(), v.w) })
	}
	if sessions := cut.Sessions(); len(sessions) > 0 {
		v.steps = append(v.steps, func() error { return v.w.AddSessions(sessions) })
	}
	if !cut.Mark {
		for i := range v.state.Cells {
			v.steps = append(v.steps, func() error { return v.addFile(i) })
		}
	}
	v.steps = append(v.steps, v.commit)
	return v
}

// next handles the result of one I/O step of taking a snapshot. It starts the next step, finishes the snapshot, or
// aborts it after an error.
func (v *save) next(err error) {
	s, env := v.s, v.s.env
	if err != nil {
		env.check(Injected(err) || errors.Is(err, fs.ErrExist), "disk", "m%d: save: %v", env.Index, err)
		if v.w != nil {
			v.w.Abort()
		}
		if v.skips {
			v.failSkip(err)
			return
		}
		s.end(err)
		s.runSaver()
		return
	}
	v.steps = v.steps[1:]
	if len(v.steps) > 0 {
		s.run(v.steps[0], v.next)
		return
	}
	s.schedule.Covered(s.scheduleClock(), v.meta, v.cut.Bytes)
	if v.skips {
		v.finishSkip()
		return
	}
	s.end(nil)
	v.published()
	s.runSaver()
}

// published records that a new snapshot is durable, and notifies the Raft core after a random delay.
func (v *save) published() {
	s, env := v.s, v.s.env
	env.Report.Snapshots.Saves++
	if v.meta.Mark {
		env.Report.Snapshots.Marks++
	}
	env.Note("saved", uint64(v.meta.Last.Index))
	s.notePublished(v.meta)
	s.audit()
	s.unreported = append(s.unreported, v.meta)
	env.After(s.draw.Wait(env.Swarm.SnapshotTime), s.reportOldest)
	s.collect()
}

// reportOldest notifies the Raft core of the oldest unreported snapshot. Notifications must stay in order, as in
// production. The core can't sort them, because two snapshots may have the same index.
func (s *Snapshots) reportOldest() {
	meta := s.unreported[0]
	s.unreported = s.unreported[1:]
	s.reportSaved(meta)
}

// RepeatSaved reports the member's last snapshot to the Raft core again, to trigger log compaction.
func (s *Snapshots) RepeatSaved() {
	if s.saved.Last.Index > 0 {
		s.reportSaved(s.saved)
	}
}

func (s *Snapshots) reportSaved(meta raft.SnapshotMeta) {
	if meta.Last.Index >= s.saved.Last.Index {
		s.saved = meta
	}
	s.env.report(func() { s.env.News.AddSaved(meta) })
}

func (v *save) create() (err error) {
	v.w, err = v.s.Files.Create(v.cut.Meta())
	return err
}

// write returns a function that writes 1/n of the snapshot data that is still unwritten.
func (v *save) write(n int) func() error {
	return func() error {
		size := len(v.state.Stream) / n
		_, err := v.w.Write(v.state.Stream[:size])
		v.state.Stream = v.state.Stream[size:]
		return err
	}
}

// addFile writes one key's value to a temporary file, and adds that file to the snapshot. It then deletes the temporary
// file, as a real state machine would.
func (v *save) addFile(i int) error {
	files := v.s.disk.FS
	name := fmt.Sprintf("cell-%d-%d", i, v.cut.Last.Index)
	if err := files.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := files.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(register.AppendCell(nil, v.state.Cells[i]), 0)
	if err = errors.Join(err, f.Close()); err == nil {
		err = v.w.AddFile(register.CellName(i), name)
	}
	return errors.Join(err, files.Remove(name))
}

func (v *save) commit() (err error) {
	v.meta, err = v.w.Commit()
	return err
}
