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
var breaks = []string{
	"./node.(*Node).Backup: changed from func(context.Context, io.Writer) (github.com/jraft-go/jraft/raft.SnapshotMeta, error) to func(context.Context, io.Writer, ...ReadOption) (github.com/jraft-go/jraft/raft.SnapshotMeta, error)",
	"./node.(*Node).BackupDiverged: changed from func(context.Context, io.Writer) (github.com/jraft-go/jraft/raft.SnapshotMeta, error) to func(context.Context, io.Writer, ...ReadOption) (github.com/jraft-go/jraft/raft.SnapshotMeta, error)",
	"./node.Changing: removed",
	"./node.PeerStatus.LostLog: removed",
	"./node.PeerStatus.Snapshot: removed",
	"./node.PeerStatus.SnapshotBytes: removed",
	"./node.Status.Changing: removed",
	"./node.Status.Dropped: removed",
	"./node.Status.Pulling: removed",
	"./node.Status.PullingBytes: removed",
	"./node.Status.Saving: removed",
	"./node.Status.Strangers: removed",
	"./node.Status.Transferring: removed",
	"./raft.(*Configuration).SameVoters: removed",
	"./raft.(*Entry).Frame: removed",
	"./raft.(*Message).Bulk: removed",
	"./raft.ErrQuorumAlive: removed",
	"./raft.ErrUnfit: removed",
	"./snapshot.(*Files).Receive: removed",
	"./snapshot.ChunkBytes: removed",
	"./snapshot.MaxNameBytes: removed",
	"./snapshot.Reception: removed",
	"./transport.(*Registry).Broken: removed",
	"./transport.Call: removed",
	"./transport.MaxFetchTime: removed",
	"./transport.MaxRequestFrameBytes: removed",
	"./transport.MaxServes: removed",
	"./transport.Releaser: removed",
	"./transport.Sizer: removed",
	"./transport/grpctransport.(*Transport).Fetch: removed",
	"./transport/transporttest.Bodies: removed",
	"./transport/transporttest.FetchCall: removed",
	"./transport/transporttest.Inbox: removed",
	"./transport/transporttest.Message: removed",
	"./transport/transporttest.ServerFunc: removed",
	"./transport/transporttest.Until: removed",
	`contrib/sofajraft ./sofatest.Version: value changed from "1.4.0" to "1.4.1"`,
	"contrib/sofajraft github.com/jraft-go/jraft/transport.(*Registry).Broken, method set of *Transport: removed",
}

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
