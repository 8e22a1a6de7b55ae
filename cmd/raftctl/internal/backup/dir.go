package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// keptBackup describes a file that "raftctl backup --keep" has written. All fields are encoded in the file's name, so
// that rotation still works after the files are copied elsewhere.
type keptBackup struct {
	// taken is when the backup began, in a format that sorts by time.
	taken string
	// life is the group's random bootstrap ID, as 16 hex digits. For a whole cluster, it is the ID of the directory
	// group.
	life string
	// flaw is cli.IncompleteSuffix or unverifiedSuffix. It is empty for a good backup.
	flaw string
}

// unverifiedSuffix ends the file name of a backup that has valid checksums, but has not passed the test restore
// requested with --verify-with.
const unverifiedSuffix = ".unverified"

var keptName = regexp.MustCompile(`^(\d{8}T\d{6}Z)-([0-9a-f]{16})\.backup(|\.incomplete|\.unverified)$`)

func newKeptBackup(taken time.Time, life uint64) keptBackup {
	return keptBackup{taken: taken.UTC().Format("20060102T150405Z"), life: fmt.Sprintf("%016x", life)}
}

func (k keptBackup) name() string { return k.taken + "-" + k.life + ".backup" + k.flaw }

// listKept returns the backups in dir, oldest first. It ignores files with other names.
func listKept(dir string) (all []keptBackup, err error) {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if m := keptName.FindStringSubmatch(f.Name()); m != nil && !f.IsDir() {
			all = append(all, keptBackup{m[1], m[2], m[3]})
		}
	}
	return all, err
}

// superseded returns the backups that a newly added one makes obsolete. The input is sorted oldest first. The new
// backup is never returned, even if the clock was set back.
//
// A backup never replaces those from another bootstrap of the group, so a group that is recreated empty can't displace
// the backups of its lost data. An incomplete or unverified backup replaces only backups with the same flaw.
func superseded(all []keptBackup, added keptBackup, keep int) (old []keptBackup) {
	// If the clock was set back, some existing backups are dated after the new one. Treat them as the oldest. Otherwise
	// they would use up the --keep quota, and the backups that are really the newest would be deleted.
	later := slices.Index(all, added) + 1
	good := 1
	for _, k := range slices.Backward(slices.Concat(all[later:], all[:later])) {
		switch {
		case k == added, k.life != added.life, added.flaw != "" && k.flaw != added.flaw:
		case k.flaw == "" && good < keep:
			good++
		default:
			old = append(old, k)
		}
	}
	return old
}

// rotate deletes the backups in dir that the new backup makes obsolete, and returns the rest.
func rotate(dir string, added keptBackup, keep int) ([]keptBackup, error) {
	all, err := listKept(dir)
	if err != nil {
		return nil, err
	}
	for _, k := range superseded(all, added, keep) {
		if err := os.Remove(filepath.Join(dir, k.name())); err != nil {
			return nil, err
		}
	}
	return listKept(dir)
}

// describeKept lists the backups and their sizes, for operators who can't run ls because the container has no shell.
func describeKept(dir string, all []keptBackup) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s has these backups, oldest first:", dir)
	for _, k := range all {
		text.WriteString("\n  " + k.name())
		if info, err := os.Stat(filepath.Join(dir, k.name())); err == nil {
			fmt.Fprintf(&text, "  %d bytes", info.Size())
		}
	}
	if slices.ContainsFunc(all, func(k keptBackup) bool { return k.life != all[0].life }) {
		text.WriteString("\nBackups with different IDs after the time are of different groups, and never replace " +
			"each other.\nIf the group was bootstrapped again, its newest backups may be empty.")
	}
	return text.String()
}
