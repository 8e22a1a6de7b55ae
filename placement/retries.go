package placement

import (
	"errors"

	"github.com/jraft-go/jraft/internal/operate/balance"
)

// maxSetbacks is how often a new replica may start over before its work counts as a retry. It allows for one restart of the
// replica's process, after which a long restore takes long to get as far as before.
const maxSetbacks = 1

var errStartsOver = errors.New("it keeps starting over: look at the log of its process")

// retryWatch tells whether a new replica only repeats work that has failed before. Such a replica is busy, but makes no progress.
type retryWatch struct {
	// last is the replica's latest report. best has the highest counters of all reports, and its Bytes refer to the latest snapshot.
	last, best balance.CatchUp
	// setbacks counts how often the replica has started over since it last exceeded best.
	setbacks int
}

// note records a report of the replica. It returns why the replica's work is a retry, or nil if it is not.
func (w *retryWatch) note(c balance.CatchUp) error {
	installs := c.Total > 0
	if installs && (c.Snapshot != w.best.Snapshot || c.Total != w.best.Total) {
		// A newer snapshot rightly starts from zero.
		w.best.Snapshot, w.best.Total, w.best.Bytes, w.last.Bytes = c.Snapshot, c.Total, 0, 0
	}
	switch {
	case c.Index > w.best.Index || c.Restored > w.best.Restored || c.Bytes > w.best.Bytes:
		w.setbacks = 0
	case c.Index < w.last.Index || c.Restored < w.last.Restored || (installs && c.Bytes < w.last.Bytes):
		w.setbacks++
	}
	w.last = c
	w.best.Index, w.best.Restored, w.best.Bytes = max(w.best.Index, c.Index), max(w.best.Restored, c.Restored), max(w.best.Bytes, c.Bytes)
	switch {
	case c.Failure != "":
		return errors.New(c.Failure)
	case w.setbacks > maxSetbacks:
		return errStartsOver
	}
	return nil
}
