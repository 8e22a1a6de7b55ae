package compat

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The two lists have the incompatible changes of exported names since the last release, as TestLongAPI prints them. A
// release empties both.

// breaks are the changes that can break a program that follows the manual. The changelog gives the step for each.
var breaks = []string{}

// outsideThePromise are the changes of names that neither the manual nor the examples show, and to which go doc of the
// shown names does not lead. Such names change freely.
var outsideThePromise = []string{}

// changedName matches the name that a change is about, without its package or type.
var changedName = regexp.MustCompile(`(\w+)[:,] `)

func TestChangelogNamesEachBreak(t *testing.T) {
	changelog, err := os.ReadFile(checkout(t).path("CHANGELOG.md"))
	require.NoError(t, err)
	newest := strings.Split(string(changelog), "\n## ")[1]
	for _, change := range breaks {
		name := changedName.FindStringSubmatch(change)[1]
		isNamed := strings.Contains(newest, "`"+name+"`") || strings.Contains(newest, "."+name+"`")
		assert.True(t, isNamed, "%q: name `%s` in the newest section of CHANGELOG.md, with the step for its users", change, name)
	}
}
