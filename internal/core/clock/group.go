package clock

import (
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Group holds the peers' wall clock readings and the latest timestamp in the log, from which a leader chooses the
// timestamps of new entries.
//
// State machines use the latest timestamp in the log as the current time. One timestamp far in the future would
// irreversibly expire all their timeouts. A leader therefore does not simply trust its clock:
//
//   - Voters report their wall clocks with their votes, and in replies to heartbeats. The leader
//     uses its own clock only if that is close to the median, and otherwise the median.
//   - If the log's timestamps are already in the future, new timestamps continue from there, a little slower than real
//     time, until the wall clocks have caught up.
//
// Only the leader uses these rules. Followers just apply the timestamps in the log.
type Group struct {
	// peers holds the wall clock time that each peer last reported. The time in transit is not added, so a slow message
	// can make a clock seem behind, but never ahead.
	peers map[raft.PeerID]reading
	// log is the latest entry timestamp that the state machine has applied, or zero.
	log reading
}

// slewShare corrects log timestamps that are ahead of the wall clocks: they run slow by 1/slewShare until the clocks
// catch up. Timeouts based on these timestamps may expire late, but never early.
const slewShare = 10

// reading pairs a wall clock time with the local monotonic time at which it was recorded.
type reading struct {
	shown time.Time
	at    time.Duration
}

// shows extrapolates the clock reading r to the monotonic time now.
func (r reading) shows(now time.Duration) time.Time { return r.shown.Add(now - r.at) }

// Applied records that the state machine has applied data with the timestamp t. New entries never get an earlier
// timestamp.
func (g *Group) Applied(now time.Duration, t time.Time) {
	if t.After(g.earliest(now)) {
		g.log = reading{t, now}
	}
}

// earliest returns the lowest timestamp that a new entry may have, or zero if there is no limit.
func (g *Group) earliest(now time.Duration) time.Time {
	if g.log.shown.IsZero() {
		return time.Time{}
	}
	return g.log.shows(now - (now-g.log.at)/slewShare)
}

// Knows reports whether there is a reading of a peer's clock.
func (g *Group) Knows(peer raft.PeerID) bool {
	_, known := g.peers[peer]
	return known
}

// Read stores a peer's wall clock time, given as by [raft.EncodeTime]. It ignores the value 0.
func (g *Group) Read(now time.Duration, peer raft.PeerID, wall uint64) {
	if shown, _ := raft.DecodeTime(wall); !shown.IsZero() {
		if g.peers == nil {
			g.peers = map[raft.PeerID]reading{}
		}
		g.peers[peer] = reading{shown, now}
	}
}

// Forget drops the readings that were taken before the given time.
func (g *Group) Forget(before time.Duration) {
	maps.DeleteFunc(g.peers, func(_ raft.PeerID, r reading) bool { return r.at < before })
}

// Agreement is the time on which the voters agree at one moment.
type Agreement struct {
	group       *Group
	now         time.Duration
	own, agreed time.Time
	// maxSkew is how far apart two correct clocks may appear.
	maxSkew time.Duration
}

// Agreement computes the median of the local wall clock and the voters' reported clocks. maxDelay bounds the network
// delay of a report.
//
// With an even number of clocks, it prefers the later middle value. If that would make the log's timestamps jump
// forward, it uses the earlier one, because a jump can't be undone.
func (g *Group) Agreement(
	now time.Duration, own time.Time, conf *raft.Configuration, maxDelay time.Duration,
) Agreement {
	var stack [9]time.Time
	clocks := append(stack[:0], own)
	// order: map iteration order does not matter, because the clocks are sorted below.
	for id, r := range g.peers {
		if conf.IsVoter(id) {
			clocks = append(clocks, r.shows(now))
		}
	}
	slices.SortFunc(clocks, time.Time.Compare)
	a := Agreement{g, now, own, clocks[len(clocks)/2], time.Second + maxDelay}
	if a.agreed.Sub(g.log.shows(now)) > a.maxSkew {
		a.agreed = clocks[(len(clocks)-1)/2]
	}
	return a
}

// OwnSkew returns how far this member's clock is ahead of the agreed time, or 0 if it is within the tolerance.
func (a *Agreement) OwnSkew() time.Duration { return a.skew(a.own) }

// Skew returns how far a peer's clock is ahead of the time on which the voters agree. It returns 0 if the difference is
// within the tolerance, or if the peer's clock is unknown.
func (a *Agreement) Skew(peer raft.PeerID) time.Duration {
	if r, known := a.group.peers[peer]; known {
		return a.skew(r.shows(a.now))
	}
	return 0
}

func (a *Agreement) skew(shown time.Time) time.Duration {
	if d := shown.Sub(a.agreed); d.Abs() > a.maxSkew {
		return d
	}
	return 0
}

// LogAhead returns how far the entries' timestamps are ahead of the agreed time, or 0 if they are within the
// tolerance.
func (a *Agreement) LogAhead() time.Duration {
	if d := a.group.earliest(a.now).Sub(a.agreed); d > a.maxSkew {
		return d
	}
	return 0
}

// EntryTime returns the timestamp for the entries that a leader appends now. It never encodes as 0, which means "no
// timestamp" and would make an entry's header shorter than the expected [raft.FrameHead].
func (a *Agreement) EntryTime() time.Time {
	at := a.own
	if a.OwnSkew() != 0 {
		at = a.agreed
	}
	if earliest := a.group.earliest(a.now); at.Before(earliest) {
		at = earliest
	}
	at, _ = raft.DecodeTime(max(raft.EncodeTime(at), 1))
	return at
}
