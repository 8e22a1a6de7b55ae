package typed

import (
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// These are the names of the built-in commands, added in release 8 of this library. The leader rejects them while any
// member runs an older release. A member shows that it is new enough by advertising these names.
const (
	// releaseName is the command that [Release] sends, so that a restored group resumes its timers, outgoing events and
	// background work. It has no argument.
	releaseName = bridge.ReleaseName
	// trimName is the command that drops old events from a [Log] that no [Feed] reads. Its argument names the Log's
	// field in the state; see [unfedLog].
	trimName = "\xc1trim"
)

func isControl(name []byte) bool { return string(name) == releaseName || string(name) == trimName }

// controlTypes lists the library's built-in commands, which each member advertises along with the application's
// commands.
var controlTypes = []pack.Named{{Name: releaseName}, {Name: trimName}}

// applyOwn applies the commands that don't reach the application: built-in commands, and timer commands ([Alarm]) while
// timers are suspended. For all others it returns false.
func (m *store) applyOwn(c *envelope, held bool) (reply []byte, ok bool) {
	switch string(c.name) {
	case releaseName:
		// The caller has ended the hold, which is not part of the application's state.
	case trimName:
		m.trimUnfed(string(c.arg))
	default:
		return m.skipHeldAlarm(c, held)
	}
	return []byte{replyResult}, true
}

// admitControl rejects a built-in command unless every member is known to support it. Checking the members' schemas is
// not enough, because release 6 of this library publishes none.
func (m gate) admitControl(c *envelope) error {
	if string(c.name) == releaseName && m.Held() {
		// Always allow [Release] to resume a suspended group. Any member too old to apply the command has already
		// stopped, because it can't read a suspended group's snapshot.
		return nil
	}
	return m.conf.Load().checkLevel(levelControl)
}
