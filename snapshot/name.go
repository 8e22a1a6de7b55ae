package snapshot

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/jraft-go/jraft/raft"
)

const maxNameBytes = 255

// ValidName returns an error if name is not allowed for a file in a snapshot; see [Writer].AddFile. The store never
// uses the name as a path, but a state machine may, and the snapshot may come from another member. Names that only
// some systems reject, such as con, are allowed.
func ValidName(name string) error {
	switch {
	case len(name) > maxNameBytes:
		return fmt.Errorf("snapshot: file name %.80q... has %d bytes, the limit is %d", name,
			len(name), maxNameBytes)
	case !utf8.ValidString(name):
		return fmt.Errorf("snapshot: file name %q is not valid UTF-8", name)
	case !fs.ValidPath(name) || name == ".":
		return fmt.Errorf("snapshot: file name %q is not a clean relative path", name)
	case strings.ContainsAny(name, `\:`) || strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Errorf("snapshot: file name %q has a backslash, colon or control character", name)
	}
	for part := range strings.SplitSeq(name, "/") {
		if strings.TrimRight(part, ". ") != part {
			return fmt.Errorf("snapshot: file name %q has a part that ends with a dot or space", name)
		}
	}
	return nil
}

// These are the file names and directory name prefixes that the store uses. Each snapshot has its own subdirectory,
// whose prefix shows the snapshot's status.
const (
	publishedPrefix = "snap-"
	// markPrefix is for a snapshot that has only metadata; see [raft.SnapshotMeta].
	markPrefix = "mark-"
	// newPrefix marks a snapshot that is still being written, or a temporary copy of a backup. Such directories are
	// removed when the store is opened.
	newPrefix     = "new-"
	oldPrefix     = "old-"  // being removed; the removal resumes when the store is opened
	installPrefix = "recv-" // being installed
	// asidePrefix marks a directory that could not be deleted, because another program left files in it. See
	// Files.removeTree.
	asidePrefix  = "left-"
	lockName     = "LOCK"
	copyAllName  = "COPY" // if this file exists, files are copied, never linked; see Files.stopLinking
	manifestName = "manifest"
	copyName     = "copy" // a temporary copy of a file being installed; see partialFile.rewrite
)

// These patterns match the names that the store gives to its subdirectories and their files. Matching only a prefix
// would be unsafe: an operator might create a directory called old-copy.
var (
	ownDirectory = regexp.MustCompile(`^(((old-)?(snap|mark)|new)-\d{20}-\d{10,}|` +
		`recv-\d{20}-\d{10,}-[0-9a-f]{8}|new-staged-\d+)$`)
	ownFile = regexp.MustCompile(`^(manifest|copy|state|file-\d{8,})$`)
)

func suffix(last raft.LogID) string { return fmt.Sprintf("%020d-%010d", last.Index, last.Term) }

// publishedName returns the name of a snapshot's directory. A metadata-only snapshot (mark is true) gets another
// prefix, so that it can't collide with a full snapshot of the same index.
func publishedName(last raft.LogID, mark bool) string {
	if mark {
		return markPrefix + suffix(last)
	}
	return publishedPrefix + suffix(last)
}

// installName returns the directory name for a snapshot that is being received. It includes the manifest's checksum,
// because two members' snapshots of the same state may differ in their bytes.
func installName(last raft.LogID, sum uint32) string {
	return fmt.Sprintf("%s%s-%08x", installPrefix, suffix(last), sum)
}

// parseName returns the last entry of the snapshot that a directory is named after. It returns
// false for any other name.
func parseName(prefix, name string) (last raft.LogID, ok bool) {
	rest, ok := strings.CutPrefix(name, prefix)
	if !ok {
		return last, false
	}
	if _, err := fmt.Sscanf(rest, "%d-%d", &last.Index, &last.Term); err != nil {
		return last, false
	}
	return last, strings.HasPrefix(rest, suffix(last))
}

// contentName returns the name on disk of file i of a snapshot. File 0 is the main state file (the stream). Files are
// numbered, so that a name sent by another member never becomes a local path.
func contentName(i int) string {
	if i == 0 {
		return "state"
	}
	return fmt.Sprintf("file-%08d", i)
}
