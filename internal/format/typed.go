package format

// Package typed writes and reads its own snapshots. The constants below are what package snapshot needs to mark a backup
// as held. docs/internals/FORMAT.md describes the format.
const (
	// TypedMagic begins the stream of a snapshot of package typed. One byte with the version and one with flags follow.
	TypedMagic = "\xc1typed"
	// TypedVersion is that version.
	TypedVersion = 1
	// TypedHeadBytes is the size of the magic, the version and the flags.
	TypedHeadBytes = len(TypedMagic) + 2

	// TypedHeld is the flag of a group that is held. Releases that can't hold a group refuse a snapshot with this flag.
	TypedHeld = 1 << 4
	// TypedInFile is the flag of a stream that ends after its head. The real stream is in the file TypedFile.
	TypedInFile = 1 << 5
	// TypedFile is the name of that file.
	TypedFile = "jraft.typed"
)

// TypedFlags returns the flags of a snapshot whose stream begins with head, and whether package typed has written it.
func TypedFlags(head []byte) (flags byte, isTyped bool) {
	if len(head) < TypedHeadBytes || string(head[:len(TypedMagic)]) != TypedMagic {
		return 0, false
	}
	return head[TypedHeadBytes-1], true
}
