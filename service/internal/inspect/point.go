package inspect

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/raft"
)

// point is the value of --from or --before: a place in the log, given by its index or by a time. It is zero if the flag is
// not set. [request.resolveTimes] finds the index for a time.
type point struct {
	index raft.Index
	time  time.Time
	// precedesLog is true if no entry of the log has an earlier time.
	precedesLog bool
}

func (p *point) set(text string) error {
	if n, err := strconv.ParseUint(text, 10, 64); err == nil && n > 0 {
		*p = point{index: raft.Index(n)}
		return nil
	}
	// Require the zone, because a container's local time is rarely the operator's.
	if t, err := time.Parse(time.RFC3339, text); err == nil && !t.IsZero() {
		*p = point{time: t}
		return nil
	}
	return errors.New("need the index of an entry, which is 1 or more, or a time with its zone, such as 2027-01-04T15:30:00Z")
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

var errFound = errors.New("found the entry")

// resolveTimes sets the index of each point that is given by a time, to that of the first entry from that time on.
func (r *request) resolveTimes(d *datadir.Stopped) error {
	for _, p := range []*point{&r.from, &r.before} {
		if p.time.IsZero() {
			continue
		}
		if d.LogError != nil {
			return d.LogError
		}
		// Scan the log instead of bisecting it, because a new leader's clock may be behind its predecessor's.
		var latest time.Time
		p.index = d.Last.Index + 1
		err := d.Entries(d.First, d.Last.Index, func(e *raft.Entry) error {
			if !e.Time.Before(p.time) {
				p.index, p.precedesLog = e.Index, latest.IsZero()
				return errFound
			}
			if e.Time.After(latest) {
				latest = e.Time
			}
			return r.ctx.Err()
		})
		switch {
		case errors.Is(err, errFound):
		case err != nil:
			return err
		// Among many groups, some are quiet. [request.checkSpan] tells those from the logs that end too early.
		case r.all != nil:
		// The member may have stopped or lagged before that time, or the time may be in the wrong zone. Its whole log would
		// then pass for the state before a mistake.
		case r.verb == "state" && latest.IsZero():
			return errors.New("its log has no entry with a time: give --before an index")
		case r.verb == "state":
			return fmt.Errorf("its log ends at %s, before %s: check the time and its zone, or leave --before out",
				formatTime(latest), formatTime(p.time))
		}
	}
	return nil
}

// entryAt returns the index, term and time of an entry that the log has.
func entryAt(d *datadir.Stopped, i raft.Index) (found raft.Entry, err error) {
	err = d.Entries(i, min(i, d.Last.Index), func(e *raft.Entry) error {
		found = raft.Entry{Index: e.Index, Term: e.Term, Time: e.Time}
		return nil
	})
	if err == nil && found.Index == 0 {
		err = fmt.Errorf("the log has no entry %d", i)
	}
	return found, err
}
