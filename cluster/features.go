package cluster

import (
	"maps"
	"slices"
	"strconv"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
)

// expiringKeysLabel is set on the directory group's member in each process that understands typed.ExpiringKey.
//
// No group may use such keys before all processes have the label. An older process could not take over a replica of
// that group, and would forward requests without their expiry. This is a label and not a new format version, so that
// clusters that never use such keys can still roll back.
const expiringKeysLabel = "jraft/expiring-keys"

// withFeatures returns labels plus [expiringKeysLabel], unless that would exceed the limits on labels.
func withFeatures(id raft.PeerID, labels map[string]string) map[string]string {
	more := maps.Clone(labels)
	more[expiringKeysLabel] = "1"
	if (raft.Description{ID: id, Labels: more}).Validate() != nil {
		return labels
	}
	return more
}

func allUnderstandExpiringKeys(conf *raft.Configuration) bool {
	return !slices.ContainsFunc(conf.Members(), func(p raft.Peer) bool {
		return conf.Description(p.ID).Labels[expiringKeysLabel] == ""
	})
}

// KeysMayExpire implements bridge.Router.
func (r *route) KeysMayExpire() bool { return r.c.dir.keysMayExpire.Load() }

// feedsLabel is set in the directory group's record of each process whose program has a feed. The record outlasts the
// process for as long as a group may have a replica there.
const feedsLabel = "jraft/feeds"

// recordLabels returns the labels for this process's record in the directory group.
func (c *Cluster) recordLabels() map[string]string {
	labels := map[string]string{}
	maps.Copy(labels, c.opts.Labels)
	labels[versionLabel] = strconv.FormatUint(uint64(c.version), 10)
	if c.hasFeeds() {
		labels[feedsLabel] = "1"
	}
	return labels
}

func (c *Cluster) hasFeeds() bool {
	return bridge.Find[bridge.Delivering](c.router.sample).MayDeliver()
}

// anyProcess reports whether the local copy lists a process for which matches returns true.
func (c *Cluster) anyProcess(matches func(directory.Process) bool) (found bool) {
	c.dir.read(func(s *directory.State) { found = slices.ContainsFunc(s.Processes(), matches) })
	return found
}
