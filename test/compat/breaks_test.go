package compat

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These lists have the incompatible changes since the last release. Those of exported names read as TestLongAPI prints them. A
// release empties all lists.

// breaks are the changes that can break a program that follows the manual. The changelog gives the step for each.
var breaks = []string{
	"./cluster.Options.HoldVersion: removed",
	"./typed.Atomic: removed",
}

// outsideThePromise are the changes of names that neither the manual nor the examples show, and to which go doc of the
// shown names does not lead. Such names change freely.
var outsideThePromise = []string{
	"./ballotbox.Box: removed",
	"./logmanager.NewTail: removed",
	"./logmanager.Tail: removed",
	"./node.(*applyOptions).LimitRequestTo: changed from func(*github.com/jraft-go/jraft/internal/bridge.FirstCommands) to func(*github.com/jraft-go/jraft/internal/extension.FirstCommands)",
	"./replicator.New: changed from func(github.com/jraft-go/jraft/raft.PeerID, github.com/jraft-go/jraft/raft.Index, Limits, time.Duration, time.Duration) *Progress to func(Member, github.com/jraft-go/jraft/raft.PeerID, Limits, uint32, bool) Replicator",
	"./replicator.Progress: removed",
}

// surfaceBreaks are the flags and the fields of JSON that are gone, as the findings of TestLongSurface begin. The changelog names each.
var surfaceBreaks = []string{
	"command kv member has lost [--version]",
	"json admin has lost [.reserves=bool]",
	"json cmd/raftctl has lost [.reserves=bool]",
	"json placement has lost [.reserves=bool]",
	"json admin has lost [.problems[]=string] of .error=string .ok=bool",
	"json examples/kv has lost [.problems[]=string] of .error=string .ok=bool",
	"json examples/shards has lost [.problems[]=string] of .error=string .ok=bool",
	"json service has lost [.problems[]=string] of .error=string .ok=bool",
}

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
