package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// release15 is too old to be a peer. It has two golden files of its own: keys in sessions, and a typed program without a mode.
const release15 release = "v0-69359edc"

// releases are the directories in testdata, oldest first.
var releases = []release{
	"v0-eccae5fb", // 3
	"v0-2a9255b6", // 4
	"v0-e04932a2", // 5
	"v0-8c3307c8", // 6
	"v0-9e341301", // 7
	"v0-7e6833ab", // 8
	"v0-e1e812e4", // 9
	"v0-cb961794", // 10
	"v0-cbd12538", // 11
	"v0-75656df9", // 12
	"v0-aea304da", // 13
	"v0-f2be1fa8", // 14
	release15,
	"v0-419fc44a", // 16
}

// lastRelease is the only release that runs beside this checkout. Of the others, only the stored data is tested.
var lastRelease = releases[len(releases)-1]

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
	commit := lastRelease.commit(t)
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

// eachRelease runs a test for the first release that has a golden file of that name, and for all later releases.
func eachRelease(t *testing.T, name string, test func(*testing.T, release)) {
	first := slices.IndexFunc(releases, func(r release) bool {
		_, err := os.Stat(r.file(name))
		return err == nil
	})
	require.NotEqual(t, -1, first, "no release has the file %s", name)
	for _, r := range releases[first:] {
		t.Run(string(r), func(t *testing.T) { test(t, r) })
	}
}
