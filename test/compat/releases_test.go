package compat

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// The first releases that have what a test needs.
const (
	withUpgrades release = "v0-dc34b9a"
	withHosts    release = "v0-eccae5fb" // and the autopilot
	withNotices  release = "v0-2a9255b6"
	withCluster  release = "v0-e04932a2" // and the packages typed and service

	withTypedCluster release = "v0-8c3307c8" // the first whose cluster is recorded
	withWitnesses    release = "v0-9e341301" // and typed.Map, alarms and feeds
	withAtomic       release = "v0-7e6833ab" // and keys that expire early, held groups and compression
	withDisk         release = "v0-e1e812e4" // and indexes, pages, and a log that skips to the index of a backup
	withArchive      release = "v0-cb961794" // and gaps in the log, groups that begin with existing data, and typed.Isolated
	withOnce         release = "v0-cbd12538" // and surveys, the results of sessions, and clusters on disk
	withRequests     release = "v0-75656df9" // and the file commit-index, and followers that commit
	withStores       release = "v0-aea304da" // and bbolt logs that shrink

	withIntroductions release = "v0-f2be1fa8" // and a record of the stores that follows the log

	release15 release = "v0-69359edc" // the last that gives sessions to keys
)

// releases are the directories in testdata, oldest first.
var releases = []release{withUpgrades, withHosts, withNotices, withCluster, withTypedCluster, withWitnesses, withAtomic, withDisk, withArchive, withOnce, withRequests, withStores, withIntroductions, release15}

var allReleases = flag.Bool("all-releases", false, "build and run every release, not only the last one")

func TestEveryReleaseIsListed(t *testing.T) {
	dirs, err := filepath.Glob(filepath.Join("testdata", "v[0-9]*"))
	require.NoError(t, err)
	var listed []string
	for _, r := range releases {
		listed = append(listed, r.file(""))
	}
	require.ElementsMatch(t, dirs, listed)
}

// A module of contrib that is fetched alone brings the library that its go.mod requires. That must have the repairs of
// the newest release.
func TestContribRequiresTheNewestRelease(t *testing.T) {
	newest := releases[len(releases)-1]
	commit := newest.commit(t)
	files, err := filepath.Glob(checkout(t).path("contrib/*/go.mod"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		required := requiredLibrary.FindSubmatch(text)
		require.NotNil(t, required, "%s requires no version of the library", file)
		// A version is a tag, or ends in a commit.
		revision := pseudoVersionPrefix.ReplaceAllString(string(required[1]), "")
		isAsNew := exec.Command("git", "merge-base", "--is-ancestor", commit, revision).Run() == nil
		// A commit can't name itself, so a release requires its parent, which differs only in those requirements.
		hasSameCode := exec.Command("git", "diff", "--quiet", commit, revision, "--", ":/", ":(top,exclude)*/go.mod").Run() == nil
		require.True(t, isAsNew || hasSameCode,
			"%s requires %s, which is older than the release: run .ci/require %s", file, required[1], commit)
	}
}

var (
	requiredLibrary     = regexp.MustCompile(regexp.QuoteMeta(module) + ` (v\S+)`)
	pseudoVersionPrefix = regexp.MustCompile(`^.*\d{14}-`)
)

// eachRelease tests this checkout against the first release and all later ones.
func eachRelease(t *testing.T, first release, test func(*testing.T, release)) {
	for _, r := range releases[slices.Index(releases, first):] {
		t.Run(string(r), func(t *testing.T) { test(t, r) })
	}
}

// recentReleases is eachRelease for a test that builds and runs the release, which is slow.
func recentReleases(t *testing.T, first release, test func(*testing.T, release)) {
	eachRelease(t, first, func(t *testing.T, r release) {
		r.skipIfOld(t)
		test(t, r)
	})
}

// skipIfOld leaves all but the last release to -all-releases, so that a new release adds no time.
func (r release) skipIfOld(t *testing.T) {
	if slices.Index(releases, r) < len(releases)-1 && !*allReleases {
		t.Skip("older than the last release: use -all-releases")
	}
}
