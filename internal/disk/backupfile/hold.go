package backupfile

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"github.com/jraft-go/jraft/internal/format"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// A typed backup acts: the group that loads it fires its timers and delivers its events. Only the operator knows whether
// that group replaces the backup's group, or is a copy beside it. So there is no default, unless the backup goes back
// into the group that it was taken from.

// ErrNeedsAnswer refuses a backup that would act in another group than its own, although nobody has asked for that.
var ErrNeedsAnswer = errors.New("the backup would go into another group than the one it was taken from, which would " +
	"at once ring its alarms, deliver its events and run its background work")

// Answered is a backup, or an archive of backups, together with the operator's answer to [ErrNeedsAnswer].
type Answered struct {
	io.Reader
	// Hold is true for a copy, which must not act.
	Hold bool
}

// NeedsAnswer reports whether the backup may enter a group only with the operator's answer. life is that group's
// Configuration.Life, or 0 for a new group. Call NeedsAnswer before reading the backup.
func (b *Backup) NeedsAnswer(life uint64) bool {
	isOwnGroup := life == b.Life && life != 0 && life != message.PortableLife
	return b.Acts() && !isOwnGroup
}

// Admit returns the backup in r as a group must load it, or [ErrNeedsAnswer]. Every restore and import calls it. See
// [Backup.NeedsAnswer] for life, which is called only for a backup that acts.
func Admit(r io.Reader, life func() uint64) (io.Reader, error) {
	if a, ok := r.(Answered); ok {
		if a.Hold {
			return snapshot.HoldExport(a.Reader)
		}
		return a.Reader, nil
	}
	var consumed bytes.Buffer
	head := bufio.NewReaderSize(io.TeeReader(r, &consumed), format.TypedHeadBytes)
	switch b, err := openBackup(head); {
	case errors.Is(err, raft.ErrCorrupt), errors.Is(err, raft.ErrFormat):
		// The snapshot store refuses this file, unless the store has a format of its own.
	case err != nil:
		return nil, err
	case b.Acts() && b.NeedsAnswer(life()):
		return nil, ErrNeedsAnswer
	}
	return io.MultiReader(&consumed, r), nil
}
