package cluster

import (
	"maps"
	"slices"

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

func allUnderstandExpiringKeys(directory *raft.Configuration) bool {
	return !slices.ContainsFunc(directory.Members(), func(p raft.Peer) bool {
		return directory.Description(p.ID).Labels[expiringKeysLabel] == ""
	})
}

// KeysMayExpire implements bridge.Router.
func (r *route) KeysMayExpire() bool { return r.c.dir.keysMayExpire.Load() }
