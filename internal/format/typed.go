package format

// These constants describe the snapshot header of package typed; see docs/internals/FORMAT.md. They are defined here
// because package snapshot also edits that header, in HoldExport.
const (
	// TypedMagic begins the stream of a snapshot of package typed. It is followed by a version byte and a byte of
	// flags.
	TypedMagic = "\xc1typed"
	// TypedVersion is the value of the version byte after TypedMagic.
	TypedVersion = 1
	// TypedHeadBytes is the size of the magic, the version and the flags.
	TypedHeadBytes = len(TypedMagic) + 2

	// TypedHeld is the header flag that suspends a group's side effects (timers, event delivery and background work)
	// until typed.Release is called.
	TypedHeld = 1 << 4
	// TypedInFile is the header flag that says that the snapshot's data does not follow the header, but is in the
	// separate snapshot file TypedFile.
	TypedInFile = 1 << 5
	// TypedFile is the name of the snapshot file that contains the state machine's data if the flag TypedInFile is set.
	TypedFile = "jraft.typed"
)

// TypedFlags parses head, the first bytes of a snapshot's data. If package typed has written the snapshot, it returns
// the header's flags and true.
func TypedFlags(head []byte) (flags byte, isTyped bool) {
	if len(head) < TypedHeadBytes || string(head[:len(TypedMagic)]) != TypedMagic {
		return 0, false
	}
	return head[TypedHeadBytes-1], true
}
