package snapshot

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"unicode"

	"github.com/jraft-go/jraft/raft"
)

const maxNameBytes = 255

// validName returns an error if a name must not be that of a file in a snapshot; see
// [Writer].AddFile. The store never uses it as a path, but a state machine may, and the snapshot
// may come from another member. Names that only some systems reject, such as con, are allowed.
func validName(name string) error {
	switch {
	case len(name) > maxNameBytes:
		return fmt.Errorf("snapshot: file name %.80q... has %d bytes, the limit is %d", name,
			len(name), maxNameBytes)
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

// Names in the store's directory. The prefixes are those of directories, one for each snapshot.
const (
	publishedPrefix = "snap-"
	markPrefix      = "mark-" // a snapshot without the state, see [raft.SnapshotMeta]
	newPrefix       = "new-"  // being written or staged; removed when the store is opened
	oldPrefix       = "old-"  // being removed; likewise
	installPrefix   = "recv-" // being installed
	asidePrefix     = "left-" // only files of other programs are left; see Files.removeTree
	lockName        = "LOCK"
	copyAllName     = "COPY" // exists: files are copied, never linked; see Files.stopLinking
	manifestName    = "manifest"
	copyName        = "copy" // of a file being installed; see partialFile.rewrite
)

// The names that the store gives to its directories, and to the files in them. A prefix is not
// enough: old-copy is somebody else's.
var (
	ownDirectory = regexp.MustCompile(`^(((old-)?(snap|mark)|new)-\d{20}-\d{10,}|` +
		`recv-\d{20}-\d{10,}-[0-9a-f]{8}|new-staged-\d+)$`)
	ownFile = regexp.MustCompile(`^(manifest|copy|state|file-\d{8,})$`)
)

func suffix(last raft.LogID) string { return fmt.Sprintf("%020d-%010d", last.Index, last.Term) }

// publishedName differs for a mark, because the state may be needed later, when the mark has the
// same last entry.
func publishedName(last raft.LogID, mark bool) string {
	if mark {
		return markPrefix + suffix(last)
	}
	return publishedPrefix + suffix(last)
}

// installName contains the checksum of the manifest, because snapshots that two members took of the
// same state need not have the same bytes.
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

// contentName returns the name on disk of file i of a snapshot; file 0 is the stream. It has a
// number, because no name from another member may become a path here.
func contentName(i int) string {
	if i == 0 {
		return "state"
	}
	return fmt.Sprintf("file-%08d", i)
}
