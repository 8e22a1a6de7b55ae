package main

import (
	"fmt"
	"regexp"
	"runtime/debug"

	"github.com/jraft-go/jraft/internal/envelope"
)

var (
	// tagged matches the version of a release, but not a pseudo-version or pre-release.
	tagged = regexp.MustCompile(`^v\d+\.\d+\.\d+$`)
	// pseudoVersion matches the version that Go gives to an untagged commit, and captures the commit.
	pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12})(\+dirty)?$`)
)

// version returns the text for --version: the Go module's version, the release number from CHANGELOG.md, and the commit
// of an untagged build.
func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Version == "" {
		return describeVersion("unknown")
	}
	return describeVersion(info.Main.Version)
}

func describeVersion(module string) string {
	about := fmt.Sprint("release ", envelope.Release)
	if !tagged.MatchString(module) {
		about += ", unreleased"
	}
	if m := pseudoVersion.FindStringSubmatch(module); m != nil {
		about += ", commit " + m[1][:8]
	}
	return module + " (" + about + ")"
}
