package cluster

import (
	"maps"
	"slices"
	"strconv"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
)

// expiringKeysLabel advertises that a process supports typed.ExpiringKey. Only release 15 needs the label: it leaves out
// the expiry of each key unless all processes have it.
const expiringKeysLabel = "jraft/expiring-keys"

// withFeatures returns labels plus [expiringKeysLabel], which advertises support for expiring idempotency keys. It
// returns labels unchanged if there is no room for another label.
func withFeatures(id raft.PeerID, labels map[string]string) map[string]string {
	more := maps.Clone(labels)
	more[expiringKeysLabel] = "1"
	if (raft.Description{ID: id, Labels: more}).Validate() != nil {
		return labels
	}
	return more
}

// feedsLabel marks a process whose application sends events to external receivers. The label is in the cluster's
// directory, so it outlives the process for as long as a group may have a replica there.
const feedsLabel = "jraft/feeds"

// recordLabels returns the labels to store for this process in the cluster's directory.
func (c *Cluster) recordLabels() map[string]string {
	labels := map[string]string{}
	maps.Copy(labels, c.opts.Labels)
	labels[versionLabel] = strconv.FormatUint(uint64(c.version), 10)
	labels[requestKeysLabel] = "1"
	if c.hasDeliveries() {
		labels[feedsLabel] = "1"
	}
	if c.maxStores > 0 {
		labels[diskLabel] = strconv.Itoa(c.maxStores)
	}
	return labels
}

func (c *Cluster) hasDeliveries() bool {
	return bridge.MachineOf(c.router.sample).MayDeliver()
}

// anyHasDeliveries reports whether the application of any process sends events to external receivers.
func (c *Cluster) anyHasDeliveries() bool {
	return c.hasDeliveries() || c.anyProcess(func(p directory.Process) bool { return p.Labels[feedsLabel] != "" })
}

// anyProcess reports whether any process in the local copy of the cluster's directory matches.
func (c *Cluster) anyProcess(matches func(directory.Process) bool) (found bool) {
	c.dir.read(func(s *directory.State) { found = slices.ContainsFunc(s.Processes(), matches) })
	return found
}
