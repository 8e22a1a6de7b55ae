package cluster

import (
	"strconv"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/node"
)

// versionLabel is the label in a process's record that has the version of the process's program.
const versionLabel = "jraft/version"

// holdIncompleteGroups keeps the groups that lack voters from raising their versions while some process may run an
// older program. Such a group, as a recovery leaves it, may need that process for its next replica, and a process can't
// run a group whose version is above that of its program.
func (c *Cluster) holdIncompleteGroups() {
	host := bridge.InsideOf[*node.Node, node.ApplyOption, node.ReadOption](c.host)
	host.SetMinVotersToUpgrade(c.opts.Replicas)
	c.dir.watch(func(ch directory.Changes) {
		switch {
		case !ch.All && !ch.Processes, !c.dir.current.Load():
		case c.anyProcess(c.isOlderTarget):
			host.SetMinVotersToUpgrade(c.opts.Replicas)
		default:
			host.SetMinVotersToUpgrade(0)
		}
	})
}

// isOlderTarget reports whether p takes replicas, and may run an older program than this process.
func (c *Cluster) isOlderTarget(p directory.Process) bool {
	version, _ := strconv.ParseUint(p.Labels[versionLabel], 10, 32) // release 7 sets no label, which counts as 0
	return p.State == notice.Active && uint32(version) < c.version
}
