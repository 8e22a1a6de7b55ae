package cluster

import (
	"maps"
	"slices"
	"strconv"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
)

// requestKeysLabel marks a process that gives commands the key of their request. Only release 16 needs the label: it refuses the
// retries of a request beside a process without it.
const requestKeysLabel = "jraft/request-keys"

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
