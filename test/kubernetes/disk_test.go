package kubernetes

import (
	"encoding/json"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var threePods = []string{"queue-0", "queue-1", "queue-2"}

// TestStateOnDisk moves a service from memory to disk, rolls out a new image, and restores backups: one over later
// writes, and one after the loss of all volumes.
func TestStateOnDisk(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "queue")
	r.apply("image: diskqueue:1", "typedState: memory", `backup: {schedule: "@yearly"}`)
	r.startLoad([]string{""})
	r.checkJobs()
	require.NotContains(r, r.run("kubectl exec queue-0 -- raftctl members"), "on disk")

	r.loaded("from memory to disk", 3, func() { r.apply("typedState: disk") })
	for _, pod := range threePods { // Until a snapshot, so few jobs are only in the log and in memory.
		r.run("kubectl exec " + pod + " -- raftctl snapshot")
	}
	r.checkStores()

	// The job verifies its backup with the program, which needs a store of its own for that.
	r.follow("kubectl create job first-backup --from=cronjob/queue-backup")
	r.run("kubectl wait job first-backup --for=condition=Complete --timeout=5m")
	r.follow("kubectl exec queue-0 -- raftctl backup - >~/queue.backup")
	backedUp := maps.Clone(r.load.ids)

	r.loaded("a new image", 3, func() { r.apply("image: diskqueue:2") })
	r.checkStores()

	restore := func() {
		r.follow(restoreFromFile)
		r.load.ids = maps.Clone(backedUp)
		r.load.check()
		r.checkStores()
	}
	restore()

	r.loseAllVolumes()
	r.follow("kubectl exec queue-0 -- raftctl bootstrap")
	r.awaitPods(3)
	restore()
}

// checkStores checks that each pod has the jobs, and a store that is not empty.
func (r *release) checkStores() {
	r.Helper()
	r.checkJobs()
	for _, pod := range threePods {
		r.awaitOutput("kubectl exec "+pod+" -- raftctl members", "data of "+pod+`: [1-9]\S* .iB on disk`)
	}
	r.Logf("each member is on disk, and has %d jobs", len(r.load.ids[""]))
}

// checkJobs checks that each pod has exactly the acknowledged jobs.
func (r *release) checkJobs() {
	r.Helper()
	ips := strings.Fields(r.run("kubectl get pods " + pods + " -o jsonpath={..podIP}"))
	require.Len(r, ips, 3)
	for _, ip := range ips {
		var ids []int
		pod := newLoad(r.T, "https://"+ip+":8080", r.tls, nil)
		require.NoError(r, json.Unmarshal(pod.do(1, http.MethodGet, "/jobs?payload=x"), &ids))
		require.Equal(r, r.load.ids[""], ids, "the jobs of %s", ip)
	}
}
