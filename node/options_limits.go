package node

import (
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/engine/snapshotter"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/snapshot"
)

// This file handles values that Validate accepts, but that can't be used as they are. A value that would overflow is
// capped. Any other gets a warning, because a release has accepted it, and so a program may start with it.

// capped returns o with the values lowered whose sums or multiples would overflow. No member reaches these limits in
// practice. Call it after withDefaults and Validate.
func (o Options) capped() Options {
	o.ElectionTimeout = min(o.ElectionTimeout, health.MaxTimeout)
	o.SuspicionTimeout = min(o.SuspicionTimeout, health.MaxTimeout)
	o.HeartbeatInterval = min(o.HeartbeatInterval, health.MaxTimeout/3)
	// The congestion window doubles, and the log for older snapshots may have four times TrailingBytes.
	o.Replication.WindowBytes = min(o.Replication.WindowBytes, math.MaxInt/2)
	o.Replication.BatchBytes = min(o.Replication.BatchBytes, o.Replication.WindowBytes)
	o.Snapshot.TrailingBytes = min(o.Snapshot.TrailingBytes, math.MaxInt64/4)
	return o
}

// capped is [Options.capped] for the fields of HostOptions.
func (o HostOptions) capped() HostOptions {
	m := o.complete(Options{}).capped()
	o.ElectionTimeout, o.HeartbeatInterval, o.SuspicionTimeout = m.ElectionTimeout, m.HeartbeatInterval, m.SuspicionTimeout
	return o
}

const (
	// A duration below shortestUsualTime is most likely a number without a unit. The shortest ElectionTimeout gives a
	// default HeartbeatInterval of just that time.
	shortestUsualTime = time.Millisecond
	// A timeout above longestUsualTimeout is most likely a Duration that was multiplied by its unit again, which turns
	// 10ms into nearly three hours.
	longestUsualTimeout = time.Hour

	// maxIndex is the highest index that messages and snapshots can have.
	maxIndex = 1 << 62
	// ampleIndexes last for nine years at a million entries a second.
	ampleIndexes = 1 << 48
)

// warnFunc reports a field's value, and what is wrong with it.
type warnFunc func(field string, value any, problem string)

// optionWarnings logs at most one warning for each field. A Host has one for all its groups. The zero value is ready
// for use.
type optionWarnings struct{ logged sync.Map }

// to returns a function that logs the warnings about the fields of the named type.
func (w *optionWarnings) to(log *slog.Logger, typeName string) warnFunc {
	return func(field string, value any, problem string) {
		if _, logged := w.logged.LoadOrStore(field, true); !logged {
			log.Warn(fmt.Sprintf("raft: %s.%s is %v, %s", typeName, field, value, problem))
		}
	}
}

// warn returns the function that logs the member's warnings about the fields of the named type.
func (n *Node) warn(typeName string) warnFunc {
	if n.host != nil {
		return n.host.warnings.to(n.replica.Logger, typeName)
	}
	return n.warnings.to(n.replica.Logger, typeName)
}

// review warns of the values with which the group would work badly, or not at all. It takes the options as the program
// has given them, so that no warning names a field whose default merely follows from another.
func (o *Options) review(warn warnFunc) {
	o.tuning().review(warn)
	reviewUnit(warn, "HangTimeout", o.HangTimeout)
	if !o.Witness {
		reviewUnit(warn, "VerifyInterval", o.VerifyInterval)
	}
	if o.FirstIndex > maxIndex-ampleIndexes {
		warn("FirstIndex", o.FirstIndex, fmt.Sprintf("which leaves room for only %d more entries before the group stops; "+
			"begin a new group with a lower index", maxIndex-o.FirstIndex))
	}
	if size := message.FullSize(o.firstConfiguration()); size > message.MaxFullSize {
		warn("Peers", fmt.Sprintf("a list of %d bytes, with Learners", size), fmt.Sprintf("which is above the limit of "+
			"a configuration, %d; use fewer members, or shorter IDs and addresses", message.MaxFullSize))
	}
	if o.Transport == nil {
		return // the member runs in a Host, which has reviewed its transport
	}
	if limit := o.Transport.MaxMessageBytes(); limit < snapshot.MaxReplyBytes {
		warn("Transport", fmt.Sprintf("limited to messages of %d bytes", limit), fmt.Sprintf("so a member that is new or "+
			"far behind can't install a larger snapshot; raise MaxMessageBytes of the transport to at least %d on all members",
			snapshot.MaxReplyBytes))
	}
}

// review is [Options.review] for the fields of a Tuning.
func (t Tuning) review(warn warnFunc) {
	reviewUnit(warn, "HeartbeatInterval", t.HeartbeatInterval)
	reviewUnit(warn, "SuspicionTimeout", t.SuspicionTimeout)
	reviewUnit(warn, "Snapshot.Every", t.Snapshot.Every)
	const multiplied = "if the value was a time.Duration already, don't multiply it by a unit"
	if t.ElectionTimeout > longestUsualTimeout {
		warn("ElectionTimeout", t.ElectionTimeout, "so the group may be without a leader for that long; "+multiplied+
			". To keep a member from leading, give it the priority raft.NeverLeader")
	}
	// In a Host, the followers of an idle group wait for all of SuspicionTimeout, even if ElectionTimeout is shorter.
	if t.SuspicionTimeout > max(longestUsualTimeout, t.ElectionTimeout) {
		warn("SuspicionTimeout", t.SuspicionTimeout, "so a silent leader is replaced late; "+multiplied+
			". To tolerate pauses, set it to ElectionTimeout")
	}
}

// review is [Options.review] for the fields of HostOptions.
func (o *HostOptions) review(warn warnFunc) {
	member := o.complete(Options{})
	member.review(warn)
	if rate := o.SnapshotBytesPerSecond; rate > 0 && rate < snapshotter.MinBytesPerSecond {
		warn("SnapshotBytesPerSecond", rate, fmt.Sprintf("so the install of a snapshot may never end; the unit is bytes, "+
			"and at least %d are needed", snapshotter.MinBytesPerSecond))
	}
}

func reviewUnit(warn warnFunc, field string, d time.Duration) {
	if d > 0 && d < shortestUsualTime {
		warn(field, d, "which is far too short; a time.Duration counts nanoseconds, so multiply the number by a unit "+
			"such as time.Millisecond")
	}
}
