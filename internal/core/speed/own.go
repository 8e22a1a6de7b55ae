package speed

import (
	"cmp"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Work has the running totals of a state machine or a disk.
type Work struct {
	Busy time.Duration
	// Count is the number of entries applied, or of writes to the log. Bytes is the size of the writes.
	Count, Bytes uint64

	// The other fields describe only a state machine.

	// Blocked is the part of Busy in which the state machine may have waited for a query.
	Blocked time.Duration
	// Batches is the number of batches that are applied at least in part, and Batched is the number of their entries.
	Batches, Batched uint64
	// InOneCall is set if the state machine gets each batch in one call of ApplyBatch.
	InOneCall bool
	// FixedShare is the share of a batch's duration that is known not to depend on its size, as for the commit of a transaction.
	FixedShare float32
	// BetweenStalls is the mean of the recent batches, apart from single long ones. It is zero if it is unknown.
	BetweenStalls Batch
}

// Batch says how long a state machine takes for a number of entries.
type Batch struct {
	Took    time.Duration
	Entries float64
}

// Reading is the state of a member at one of its surveys.
type Reading struct {
	Machine, Disk    Work
	Processor        ProcessorUse
	Applied, Durable raft.Index
	// Writing is set while a write to the log is unfinished that had begun before the previous reading.
	Writing bool
	// RoundTrip is how long a majority took to answer the previous survey.
	RoundTrip RoundTrip
	// Excused is set while the member does work that the others don't, such as saving a snapshot.
	Excused bool
	// Tries is set while the member runs each command on trial before it applies the command.
	Tries bool
	// Calls is the total number of commands and reads that the member's own callers have begun.
	Calls uint64
}

const (
	// writeBytes is how many bytes count as much as one more write. Common disks transfer about that much in the time of a sync.
	writeBytes = 64 << 10
	// heavyLoad is the number of entries a second from which their queues may delay a survey. Each loadBytes in the log count as
	// one more entry.
	heavyLoad = 4000
	loadBytes = 1 << 10
)

// Own measures and judges one member. The zero value is ready.
type Own struct {
	// Speed has the latest figures and verdicts.
	Speed    message.Speed
	verdicts [parts]verdict
	// Calls is a moving average of the calls that the member's own callers begin in a minute.
	Calls float64

	// Last is the latest reading, and At is its time, or 0.
	Last Reading
	At   time.Duration

	machine, disk window
	// trips has the latest round trips, the newest first. known is how many of them were measured.
	trips [3]RoundTrip
	known int
	// quickLoad is a moving average of the load under which the round trips were quick.
	quickLoad float64
	capacity  capacity
}

// totals has the fields of a [Work] that only grow.
type totals struct {
	Busy, Blocked                  time.Duration
	Count, Bytes, Batches, Batched uint64
}

func (w *Work) totals() totals {
	return totals{w.Busy, w.Blocked, w.Count, w.Bytes, w.Batches, w.Batched}
}

// window is the beginning of a measurement. It ends at the first reading at which some work has been finished.
type window struct {
	totals
	at time.Duration
	// batch is the mean number of entries in the latest batches.
	batch float64
	// earlier is the index at which the previous measurement began.
	earlier raft.Index
	// blocked is the share of the previous measurement's busy time in which the state machine may have waited for a query.
	blocked float32
	// looksSlow is the result of the previous measurement. The time until weighedAt has counted toward the verdict.
	looksSlow bool
	weighedAt time.Duration
}

// Measure takes a reading, and compares the member with the other voters. A part becomes slow once it has looked so for
// the time patience.
func (o *Own) Measure(now, patience time.Duration, r Reading, voters []*message.Speed) {
	if o.hasPaused(now, patience) {
		for i := range o.verdicts {
			o.verdicts[i].pause, o.verdicts[i].resumedAt = now-o.At, now
		}
	}
	last, span, first := o.Last, now-o.At, o.At == 0
	o.Last, o.At = r, now
	if first {
		o.machine, o.disk = window{totals: r.Machine.totals(), at: now, weighedAt: now}, window{totals: r.Disk.totals(), at: now, weighedAt: now}
		return
	}
	if span > 0 {
		o.Calls += (float64(r.Calls-last.Calls)/span.Minutes() - o.Calls) * min(2*float64(span)/float64(patience), 1)
	}
	j := judge{Own: o, now: now, patience: patience, voters: voters, extraWork: r.Excused || last.Excused}
	entries := uint64(r.Applied-last.Applied) + (r.Disk.Bytes-last.Disk.Bytes)/loadBytes
	load := float64(entries) / max(span, 1).Seconds()
	j.saturated = o.capacity.saturated(last.Processor, r.Processor, span, r.RoundTrip.Took, o.Speed[Links].Usual, load)
	j.work(Machine, &o.machine, r.Machine, r.Applied)
	j.work(Disk, &o.disk, r.Disk, r.Durable)
	// A disk that can't keep up gets ever larger writes. By the end of the last one, its leader would have been deposed as blocked,
	// which fails the commands under way. So an unfinished write prolongs the evidence of the previous one.
	if w := &o.disk; r.Writing && w.looksSlow && !j.excuses(Disk) {
		o.verdicts[Disk].note(&o.Speed[Disk], slow, now, now-w.weighedAt, patience)
		w.weighedAt = now
	}
	if r.RoundTrip.Took > 0 && span > 0 {
		j.links(r.RoundTrip, span, load)
	}
}

// hasPaused reports whether the last reading is so old that the group has probably slept since.
func (o *Own) hasPaused(now, patience time.Duration) bool {
	return o.At != 0 && now-o.At > longPause*patience
}

// expiresAt returns when the last reading becomes too old to say anything about the machine.
func (o *Own) expiresAt(patience time.Duration) time.Duration { return o.At + memory*patience }

// judge holds the arguments of one call of [Own.Measure].
type judge struct {
	*Own
	now, patience time.Duration
	voters        []*message.Speed
	// extraWork is set if the member has done work that the others don't, and surge if its load has just multiplied.
	extraWork, surge bool
	// blocked is the share of the current measurement's busy time in which the state machine may have waited for a query.
	blocked float64
	// saturated is set if the process's own work explains its delays.
	saturated bool
}

// work measures the state machine or the disk, which has the given totals and has reached index.
func (j judge) work(part int, w *window, total Work, index raft.Index) {
	f, span := &j.Speed[part], j.now-w.at
	if total.Count <= w.Count || span <= 0 {
		if span > memory*j.patience || (!f.Slow && span > recovery*j.patience) {
			j.forget(part)
		}
		return
	}
	busy, count := max(total.Busy-w.Busy, 0), time.Duration(total.Count-w.Count)
	if total.Batches > w.Batches {
		w.batch = float64(total.Batched-w.Batched) / float64(total.Batches-w.Batches)
	}
	f.Delay = scale(busy/count, max(w.batch, 1))
	f.Cost = max(busy/(count+time.Duration((total.Bytes-w.Bytes)/writeBytes)), 1)
	f.Fixed = scale(f.Delay, float64(total.FixedShare))
	f.Busy = time.Duration(float64(busy) / span.Seconds())
	j.blocked = min(max(float64(total.Blocked-w.Blocked)/float64(max(busy, 1)), 0), 1)
	e := j.weigh(part, j.now-w.weighedAt, w.earlier)
	*w = window{totals: total.totals(), at: j.now, batch: w.batch, blocked: float32(j.blocked), earlier: f.Index, looksSlow: e == slow, weighedAt: j.now}
	f.Index = index
}

// links adds a round trip that was measured under the given load.
func (j judge) links(latest RoundTrip, span time.Duration, load float64) {
	f, trip := &j.Speed[Links], latest.Took
	j.trips = [...]RoundTrip{latest, j.trips[0], j.trips[1]}
	sorted := j.trips
	slices.SortFunc(sorted[:], func(a, b RoundTrip) int { return cmp.Compare(a.Took, b.Took) })
	// The usual round trip must not be a lucky one. But the first ones are often too long, because of the start.
	median, usual := sorted[1], sorted[2].Took
	if j.known < len(j.trips) {
		j.known++
		median, usual = latest, trip
	}
	if f.Usual == 0 || usual < f.Usual {
		f.Usual = usual
	}
	f.Delay, f.Cost, f.Fixed = median.Took, median.Took, median.Fixed
	if f.Slow { // after a restart, the member knows only the usual round trip to a majority, and not that of each link
		f.Fixed = min(f.Usual, f.Delay)
	}
	// A machine that gets much more done than before has not become slower. It has more load.
	j.surge = load >= heavyLoad && load >= quickFactor*j.quickLoad
	e := j.weigh(Links, span, 0)
	if weigh(trip, f.Usual, noticeable) == quick {
		j.quickLoad += (load - j.quickLoad) / 8
	} else if e == quick && !f.Slow && weigh(trip, median.Took, noticeable) == slow {
		f.Doubted = true // the median needs another round trip, so ask for it early
	}
}

// weigh compares a part's new figure with that of the fastest voter that has reached the index since. The figure of a voter
// that lags is about other entries.
func (j judge) weigh(part int, span time.Duration, since raft.Index) evidence {
	own, e := &j.Speed[part], unclear
	var best message.Figure
	var fastest *message.Figure
	for _, v := range j.voters {
		f := inPlaceOf(part, own, &v[part])
		if f.Cost != 0 && f.Index >= since && (fastest == nil || f.Cost < best.Cost) {
			best, fastest = f, &v[part]
		}
	}
	if fastest != nil {
		// A query may not have taken the lock at all. So it excuses its own member, but must not make the others look slow.
		net := without(j.blocked, *own)
		e = compare(part, &net, &best, j.Last.Tries)
		// This member may always have been somewhat slower than the fastest voter, so that the comparison stays unclear. A slow
		// part then counts as recovered if its present time is far below own.Was, its last time that counted as slow.
		if e == unclear && own.Slow && reported(part, own) < own.Was/slowFactor {
			e = quick
		}
	}
	stalls := part == Machine && e == slow && onlyStalls(j.Last.Machine.BetweenStalls, fastest)
	if (stalls || (j.saturated && part != Disk)) && !own.Slow {
		e = quick
	}
	switch {
	case e == slow && j.surge:
		e = unclear
	case e == slow && j.excuses(part):
		e, span = unclear, 0 // the evidence from the pauses between snapshots must add up
	}
	if e == slow {
		own.Was, own.Beside = reported(part, own), reported(part, &best)
		if part == Links {
			own.Beside = fastest.Delay
		}
	}
	j.verdicts[part].note(own, e, j.now, span, j.patience)
	return e
}

// without returns a figure without the given share of its times.
func without(share float64, f message.Figure) message.Figure {
	f.Delay, f.Cost, f.Busy = scale(f.Delay, 1-share), scale(f.Cost, 1-share), scale(f.Busy, 1-share)
	return f
}

// reported returns the time that a warning shows for a part. A state machine's batches grow with its backlog, so the warning shows
// the time for an entry.
func reported(part int, f *message.Figure) time.Duration {
	if part == Machine {
		return f.Cost
	}
	return f.Delay
}

// excuses reports whether extra work may be why a part looks slow. It is not if the part has looked slow before that work. A slow
// machine takes long for each snapshot, and might otherwise never be judged.
func (j judge) excuses(part int) bool {
	return j.extraWork && (j.Speed[part].Slow || j.verdicts[part].doubt < j.patience/4)
}

func (o *Own) forget(part int) {
	o.Speed[part].Slow, o.Speed[part].Doubted, o.verdicts[part].doubt = false, false, 0
}

// acceptLinks makes the member's next round trips its usual ones.
func (o *Own) acceptLinks() {
	o.Speed[Links], o.verdicts[Links], o.known = message.Figure{}, verdict{}, 0
}

// pardon withdraws all verdicts. A disk or a state machine that is still slow will be found again.
func (o *Own) pardon() {
	o.acceptLinks()
	o.forget(Machine)
	o.forget(Disk)
}

// recall continues with the verdicts that the member has reported before its restart, unless it has begun anew.
func (o *Own) recall(before *message.Speed) {
	if o.At == 0 && o.Speed == (message.Speed{}) && IsSlow(before) {
		o.Speed = *before
	}
}

// machineLikelySlow reports whether the state machine is slow, or is halfway to that verdict.
func (o *Own) machineLikelySlow(patience time.Duration) bool {
	return o.Speed[Machine].Slow || o.verdicts[Machine].doubt >= patience/2
}
