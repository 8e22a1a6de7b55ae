package typed

import "github.com/jraft-go/jraft/typed/internal/wire"

// applyOwn applies the commands that don't reach the application: built-in commands, and timer commands ([Alarm]) while
// timers are suspended. For all others it returns false.
func (r *runner) applyOwn(s scope, c *wire.Envelope) (reply []byte, ok bool) {
	switch string(c.Name) {
	case wire.ReleaseName:
		// The caller has ended the hold, which is not part of the application's state.
	case wire.TrimName:
		r.app.trimUnfed(s.State, string(c.Arg))
	default:
		return r.skipHeldAlarm(c, s.held)
	}
	return []byte{wire.ReplyResult}, true
}
