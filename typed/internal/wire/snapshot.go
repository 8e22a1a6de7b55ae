package wire

import (
	"errors"
	"io"

	"github.com/jraft-go/jraft/internal/format"
)

// SnapshotHead is the decoded beginning of a snapshot. The idempotency keys follow it, and then the state.
type SnapshotHead struct {
	// OwnCodec is true if the application has the option typed.Codec.
	OwnCodec bool
	// OwnSnapshot is true if the state's own Snapshot method has written the state.
	OwnSnapshot bool
	// Staged marks a new group that still waits for a backup to be restored into it; see bridge.Machine.AwaitBackup.
	Staged bool
	// Expiry marks a group that has ever applied a command with a typed.ExpiringKey.
	Expiry bool
	// Held marks a group whose timers, outgoing events and background work are suspended until typed.Release is called.
	Held bool
	// InFile is true if nothing follows the head. The actual snapshot is then in the attached file format.TypedFile.
	InFile bool
}

// A snapshot has these flags, and shares flagOwnCodec and flagExpiry with commands.
const (
	flagOwnSnapshot = 1 << 1
	flagStaged      = 1 << 2
	flagHeld        = format.TypedHeld
	flagInFile      = format.TypedInFile
)

// Encode returns the first bytes of a snapshot.
func (h SnapshotHead) Encode() []byte {
	flags := flag(h.OwnCodec, flagOwnCodec) | flag(h.OwnSnapshot, flagOwnSnapshot) | flag(h.Staged, flagStaged) |
		flag(h.Expiry, flagExpiry) | flag(h.Held, flagHeld) | flag(h.InFile, flagInFile)
	return append([]byte(format.TypedMagic), formatVersion, flags)
}

// ReadSnapshotHead reads the bytes that [SnapshotHead.Encode] has returned.
func ReadSnapshotHead(r io.Reader) (SnapshotHead, error) {
	const n = len(format.TypedMagic)
	var b [n + 2]byte
	if _, err := io.ReadFull(r, b[:]); err != nil || string(b[:n]) != format.TypedMagic {
		return SnapshotHead{}, errors.New("it was not written by package typed")
	}
	version, flags := b[n], b[n+1]
	if err := checkFormat(version, flags&^(flagStaged|flagHeld|flagInFile|flagExpiry)); err != nil {
		return SnapshotHead{}, err
	}
	return SnapshotHead{
		OwnCodec: flags&flagOwnCodec != 0, OwnSnapshot: flags&flagOwnSnapshot != 0, Staged: flags&flagStaged != 0,
		Expiry: flags&flagExpiry != 0, Held: flags&flagHeld != 0, InFile: flags&flagInFile != 0,
	}, nil
}
