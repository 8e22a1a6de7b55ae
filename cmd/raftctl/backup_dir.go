package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// keptBackup is a file that backup --keep has written. The file's name has all facts that rotation needs, so a
// directory still works after it has been copied.
type keptBackup struct {
	// taken is when the backup began, in a format that sorts by time.
	taken string
	// life is the life ID of the group, or of a cluster's directory group, as 16 hexadecimal digits.
	life string
	// flaw is incompleteSuffix or unverifiedSuffix. It is empty for a good backup.
	flaw string
}

// unverifiedSuffix marks a backup whose checksums are right, but which the program of --verify-with has not accepted.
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

// superseded returns the backups that may be deleted now that added is stored. The list all is sorted oldest first.
//
// A backup supersedes only backups with the same life ID. A group that has lost all its disks and was bootstrapped
// again has another ID, so backups of its empty state never displace the backups that the operator needs. A flawed
// backup supersedes only backups with the same flaw. The added backup always stays, even if the clock has gone back.
func superseded(all []keptBackup, added keptBackup, keep int) (old []keptBackup) {
	// Backups that are dated after the added backup were taken before the clock went back. They count as the oldest,
	// or they would stay until their date, and each new backup would delete its predecessor.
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

// rotate deletes the backups in dir that added supersedes, and returns the remaining backups.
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

// describeKept lists backups with their sizes, because an image without a shell has no other way to list them.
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
