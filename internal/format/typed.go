package format

// Package typed writes and reads its own snapshots. Package snapshot needs the constants below to mark a backup as
// held; see snapshot.HoldExport. docs/internals/FORMAT.md describes the format.
const (
	// TypedMagic begins the stream of a snapshot of package typed. It is followed by a version byte and a byte of
	// flags.
	TypedMagic = "\xc1typed"
	// TypedVersion is the value of the version byte after TypedMagic.
	TypedVersion = 1
	// TypedHeadBytes is the size of the magic, the version and the flags.
	TypedHeadBytes = len(TypedMagic) + 2

	// TypedHeld is the flag that marks a group as held: it runs no alarms, events or background work until
	// typed.Release. Releases that can't hold a group refuse a snapshot with this flag.
	TypedHeld = 1 << 4
	// TypedInFile is the flag of a stream that ends after its head. The real stream is in the file TypedFile.
	TypedInFile = 1 << 5
	// TypedFile is the name of the file that contains the real stream if TypedInFile is set.
	TypedFile = "jraft.typed"
)

// TypedFlags returns the flags of a snapshot whose stream begins with head, and whether package typed has written it.
func TypedFlags(head []byte) (flags byte, isTyped bool) {
	if len(head) < TypedHeadBytes || string(head[:len(TypedMagic)]) != TypedMagic {
		return 0, false
	}
	return head[TypedHeadBytes-1], true
}
