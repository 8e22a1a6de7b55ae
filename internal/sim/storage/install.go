package storage

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// install simulates downloading one snapshot from another member, using the production [member.Install] and snapshot
// store. Replies may be lost, duplicated, delayed, corrupted or mixed up.
type install struct {
	core.Install
	s       *Snapshots
	machine *member.Install
	// onDisk is the store's handle for the partly downloaded snapshot. It is nil until that has been opened.
	onDisk    snapshot.Installation
	published raft.SnapshotMeta
	// began is when the download began, as measured by [Snapshots.scheduleClock].
	began time.Duration
	// wakeAt is when the snapshot download's timer fires, as measured by [Snapshots.scheduleClock].
	wakeAt time.Duration
	// gone is set once the source has replied that it does not have the snapshot.
	gone bool
}

// Install aborts any snapshot download in progress, but keeps the data that is already on disk. It then starts the
// given download, unless the argument is the zero value.
func (s *Snapshots) Install(next core.Install) {
	if i := s.install; i != nil {
		s.install = nil
		s.env.Report.Snapshots.Interrupted++
		s.expect("close an installation", i.machine.Close())
	}
	if next.From == "" {
		s.env.Note("install ends")
		return
	}
	s.env.Note("installs", uint64(next.Meta.Last.Term), uint64(next.Meta.Last.Index))
	s.lastInstall = member.NewInstall(next.Meta, s.lastInstall)
	s.install = &install{Install: next, s: s, machine: s.lastInstall, began: s.scheduleClock()}
	s.env.After(0, s.install.run)
}

func (i *install) current() bool { return i.s.install == i }

// run advances the snapshot download until it ends or has to wait. The production code in member.Install chooses each
// step, such as requesting a chunk, and run does the I/O.
func (i *install) run() {
	s, env := i.s, i.s.env
	for i.current() {
		step, request := i.machine.Next(s.scheduleClock())
		switch step {
		case member.InstallOpen:
			env.check(!i.gone, "I31 bounds", "m%d requests snapshot %v again, which is gone", env.Index,
				i.Meta.Last)
			in, err := s.store().Install(i.Meta)
			if env.Powerless(err) {
				return
			}
			s.expect("open an installation", err)
			if err == nil {
				i.onDisk = in
			}
			i.machine.Opened(s.scheduleClock(), in, err)
		case member.InstallSend:
			i.send(request)
		case member.InstallPublish:
			s.run(i.publish, i.onPublished)
		case member.InstallGone:
			i.checkPause()
			s.install = nil
			env.Note("gone", uint64(i.Meta.Last.Index))
			env.Report.Snapshots.Gone++
			s.installEnded(member.InstallEnd{Meta: i.Meta})
		default:
			if at, ok := i.machine.Deadline(); ok && at != i.wakeAt {
				i.wakeAt = at
				s.at(at, i.run)
			}
			return
		}
	}
}

// checkPause checks that an install has paused before it reports that its snapshot is gone, because the leader offers the
// same snapshot again at once. The pause doubles with each failure in a row, up to a second. The trace shows much shorter
// pauses, because [Snapshots.scheduleClock] is accelerated.
func (i *install) checkPause() {
	s := i.s
	least, took := min(20*time.Millisecond<<min(s.goneInARow, 10), time.Second), s.scheduleClock()-i.began
	s.goneInARow++
	s.env.check(took >= least, "I31 bounds", "m%d fails to install a snapshot %d times in a row, and tries again after %v",
		s.env.Index, s.goneInARow, took)
}

var errNoReply = errors.New("no reply in time")

// send requests a chunk of the snapshot from the member that has it. Duplicate and late replies are not filtered out,
// so the production code must handle them.
func (i *install) send(request member.InstallRequest) {
	i.s.env.Carry(i.Addr, request.Bytes, func(reply []byte) {
		i.s.run(func() error { return i.handle(request, reply, nil) }, i.onHandled)
	})
	i.s.env.After(i.s.env.replyTimeout(), func() { i.onHandled(i.handle(request, nil, errNoReply)) })
}

func (i *install) handle(request member.InstallRequest, reply []byte, err error) error {
	if !i.current() {
		return nil
	}
	i.machine.Replied(i.s.scheduleClock(), request, reply, err)
	return i.machine.Err()
}

// onHandled continues the snapshot install after a request for a chunk was answered or has timed out, and reports the
// progress to the member.
func (i *install) onHandled(err error) {
	if !i.current() {
		return
	}
	env := i.s.env
	env.check(err == nil || Injected(err) || errors.Is(err, snapshot.ErrGone) ||
		errors.Is(err, raft.ErrCorrupt) || errors.Is(err, errNoReply), "disk", "m%d: install: %v",
		env.Index, err)
	bytes := i.onDisk.Bytes()
	i.gone = i.gone || errors.Is(err, snapshot.ErrGone)
	i.run()
	if err == nil {
		env.report(func() {
			env.News.Installing = member.InstallProgress{Last: i.Meta.Last, Bytes: bytes}
		})
	}
}

func (i *install) publish() (err error) {
	if i.current() && !i.awaitsWriter() {
		i.published, err = i.onDisk.Commit()
	}
	return err
}

// awaitsWriter reports whether a witness's own snapshot has the store's writer. In production, the installation blocks.
func (i *install) awaitsWriter() bool { return i.s.env.Witness && i.s.save != nil && i.s.save.w != nil }

// onPublished reports to the core that the snapshot is durable.
func (i *install) onPublished(err error) {
	s, env := i.s, i.s.env
	if !i.current() {
		return
	}
	if i.awaitsWriter() {
		s.run(i.publish, i.onPublished)
		return
	}
	i.machine.Published(s.scheduleClock(), err)
	if err != nil {
		s.expect("publish", err)
		i.run()
		return
	}
	s.install, s.goneInARow = nil, 0
	s.schedule.Covered(s.scheduleClock(), i.published, 0)
	env.Note("installed", uint64(i.published.Last.Index))
	env.Report.Snapshots.Installs++
	s.announce(i.published)
}

// announce reports a published snapshot that is ahead of the log to the core.
func (s *Snapshots) announce(meta raft.SnapshotMeta) {
	env := s.env
	s.notePublished(meta)
	s.audit()
	r, err := s.Files.Open(meta.Last)
	if env.Powerless(err) {
		return
	}
	env.check(err == nil, "I27 snapshots never go back", "m%d: open what was published: %v", env.Index,
		err)
	// Report the finished install after a random delay, to simulate a busy event loop.
	env.After(s.draw.Wait(env.Swarm.SnapshotTime), func() {
		s.installEnded(member.InstallEnd{Meta: meta, Reader: r})
	})
	s.collect()
}

func (s *Snapshots) installEnded(end member.InstallEnd) {
	s.env.report(func() { s.env.News.Installed = append(s.env.News.Installed, end) })
}

// Close closes an installed snapshot.
func (s *Snapshots) Close(r snapshot.Reader) { s.expect("close a snapshot", r.Close()) }

// Restore restores the state machine from an installed snapshot.
func (s *Snapshots) Restore(r apply.Snapshot) {
	env, meta := s.env, r.Meta()
	err := s.Applier.Restore(r)
	env.check(err == nil, "I26 snapshot equivalence", "m%d: restore %v: %v", env.Index, meta.Last, err)
	env.Report.Snapshots.Restores++
	s.Restored = meta.Last.Index
	env.Note("restored", uint64(meta.Last.Index))
	env.History.Loaded(env.Member, meta, s.At(), &s.Machine.State)
}

// Serve answers another member's request for a chunk of a snapshot. An invalid request gets no reply.
func (s *Snapshots) Serve(request []byte, answer func(reply []byte)) {
	env := s.env
	took := s.draw.Wait(env.Swarm.FetchTime)
	mixedUp := env.Fire(swarm.WrongReply, s.draw.Chance(env.Swarm.Rate[swarm.WrongReply]))
	env.After(took, func() {
		if s.Files == nil || s.first.CheckRequest(request, s.existingData, &env.Status) != nil {
			return
		}
		reply, err := s.Files.Serve(s.storeClock(), request, nil)
		s.ReplaceDamaged()
		if err != nil {
			env.check(errors.Is(err, raft.ErrCorrupt), "disk", "m%d: serve: %v", env.Index, err)
			return
		}
		env.Report.Snapshots.Served++
		other := s.reply
		s.reply = reply
		if mixedUp && other != nil {
			reply = other
		}
		answer(reply)
	})
}

// replyTimeout returns how long a member waits for a snapshot chunk that it has requested.
func (env *Env) replyTimeout() time.Duration {
	w := env.Swarm
	return 4*(8*w.LinkDelay+w.FetchTime+w.SnapshotTime) + w.Election/4
}
