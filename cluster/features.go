package cluster

import (
	"maps"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// expiringKeysLabel is a label of the directory's member in each process that understands typed.ExpiringKey.
//
// No group may use such keys before all processes have the label. An older process could not take over a replica of
// that group, and would pass requests on without their expiry. A new version of the directory would say the same as
// the label, but would also keep clusters that never use such keys from rolling back.
const expiringKeysLabel = "jraft/expiring-keys"

// withFeatures returns the labels of the directory's member with [expiringKeysLabel], if there is room for it.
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
