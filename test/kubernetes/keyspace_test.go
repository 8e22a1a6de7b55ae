package kubernetes

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	keySpaceGroups = 64
	// keySpacePods exceeds the number of voters, so that no volume has all groups.
	keySpacePods = 4
)

// TestClusterOnDisk takes the example keyspace through a scheduled backup, a rollout and the loss of a volume. Then it
// deletes records in all groups, and undoes that in both ways that the manual has.
func TestClusterOnDisk(t *testing.T) {
	t.Parallel()
	k := installKeySpace(t)
	k.loaded("a scheduled backup", keySpacePods, func() {
		k.apply(`backup: {schedule: "* * * * *"}`)
		k.awaitOutput("kubectl get cronjob queue-backup -o jsonpath={.status.lastSuccessfulTime}", `^\d`)
		// Without further backups, the undo must replay the logs across the next steps.
		k.apply(`backup: {schedule: "@yearly"}`)
	})
	k.loaded("a new image", keySpacePods, func() { k.apply("image: keyspace:2") })
	k.loaded("a lost volume", keySpacePods, func() {
		const printVolume = "kubectl get pvc data-queue-2 -o jsonpath={.spec.volumeName}"
		lost := k.run(printVolume)
		k.follow("kubectl delete pvc data-queue-2 --wait=false")
		k.follow("kubectl delete pod queue-2")
		k.awaitPods(keySpacePods)
		require.NotEqual(k, lost, k.run(printVolume))
		k.awaitGoodVerdict()
	})
	k.checkReplicas()

	m := k.deleteByMistake()
	k.copyVolumes()
	replacements := k.findMistake(m)
	k.copyRecordsBack(m, replacements)
	k.putAllGroupsBack(m, replacements)
	k.checkReplicas()
}

// keySpace is a release of the example keyspace.
type keySpace struct {
	*release

	// mu guards records while the load runs.
	mu sync.Mutex
	// records has the keys and values that the service must have.
	records map[string]string
}

func installKeySpace(t *testing.T) *keySpace {
	k := &keySpace{release: newRelease(t, fmt.Sprint("keys-", keySpaceGroups)), records: map[string]string{}}
	k.apply("image: keyspace:1", fmt.Sprint("replicas: ", keySpacePods))
	k.awaitPods(keySpacePods)
	k.connect()
	k.load = newLoad(t, "https://"+k.ip, k.tls, nil)
	k.load.write = func(client, _ int) { k.put(client, rand.Text()) }
	k.load.check = k.checkRecords
	k.step("install", func() {
		k.run(fmt.Sprintf("kubectl exec queue-0 -- raftctl create-group $(seq -f %%g-of-%d 0 %d)", keySpaceGroups, keySpaceGroups-1))
		for _, key := range userKeys() {
			k.put(0, key)
		}
	})
	return k
}

// userKeys returns fixed keys, of which every group has some.
func userKeys() (keys []string) {
	for i := range 10 * keySpaceGroups {
		keys = append(keys, fmt.Sprint("user-", i))
	}
	return keys
}

// put stores a new random value under the key.
func (k *keySpace) put(client int, key string) {
	value := rand.Text()
	k.load.send(client, http.MethodPut, "/keys/"+key, strconv.Quote(value))
	k.mu.Lock()
	defer k.mu.Unlock()
	k.records[key] = value
}

func (k *keySpace) remove(key string) {
	k.load.do(0, http.MethodDelete, "/keys/"+key)
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.records, key)
}

// checkRecords checks that the service has exactly the expected keys and values.
func (k *keySpace) checkRecords() {
	var keys []string
	for after := ""; ; after = keys[len(keys)-1] {
		var page []string
		require.NoError(k, json.Unmarshal(k.load.do(0, http.MethodGet, "/keys?after="+after), &page))
		if len(page) == 0 {
			break
		}
		keys = append(keys, page...)
	}
	require.Equal(k, slices.Sorted(maps.Keys(k.records)), keys)
	for key, value := range k.records {
		require.JSONEq(k, strconv.Quote(value), string(k.load.do(0, http.MethodGet, "/keys/"+key)), "the value of %s", key)
	}
	k.Logf("all %d records are exact", len(keys))
}

// checkReplicas checks that the replicas of each group are equal, and that those of one group report a state on disk.
func (k *keySpace) checkReplicas() {
	k.awaitGoodVerdict()
	k.run("kubectl exec queue-0 -- raftctl verify")
	members := k.run(fmt.Sprint("kubectl exec queue-0 -- raftctl members --group 0-of-", keySpaceGroups))
	require.Regexp(k, `(?s)(B on disk.*){3}`, members)
}
