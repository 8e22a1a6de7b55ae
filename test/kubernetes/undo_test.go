package kubernetes

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// These are the times in the examples of docs/service/POINT_IN_TIME_RECOVERY.md.
const (
	exampleFrom   = "2026-01-05T15:20:00Z"
	exampleBefore = "2026-01-05T15:30:00Z"
	exampleAfter  = "2026-01-05T15:31:00Z"
)

// TestUndoOneGroup deletes jobs, lists them in a pod that mounts a member's volume, and puts the group back.
func TestUndoOneGroup(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "queue")
	r.apply("image: queue:1", `backup: {schedule: "@yearly"}`)
	r.startLoad([]string{""})
	r.runBackupJob()
	r.load.enqueue(0, "")
	const printState = "kubectl exec queue-0 -- raftctl backup - 2>/dev/null | $K/out/queue/service inspect state - 2>/dev/null"
	state, ids, began := r.run(printState), maps.Clone(r.load.ids), time.Now()
	for _, id := range []string{"1", "2", "3"} {
		r.load.do(0, http.MethodDelete, "/jobs/"+id)
	}
	r.load.enqueue(0, "")
	require.NotEqual(r, state, r.run(printState))

	r.runScript(r.block(`name: "queue-inspect"`))
	script, from := r.block("inspect() {"), began.Format(time.RFC3339)
	search, _, _ := strings.Cut(script, " | head -n 1")
	r.runScript(search+" >acks", exampleFrom, from)
	var acks []int
	require.NoError(r, json.Unmarshal([]byte(r.run("jq -s 'map(.index)' acks")), &acks))
	require.Len(r, acks, 3)
	out := r.runScript(script, exampleFrom, from, "1207", fmt.Sprint(acks[0]), "1222", fmt.Sprint(acks[2]+1))
	require.Contains(r, out, "the base is /backups/")
	require.Equal(r, "[1,2,3]", r.run(`jq -cs 'map(select(.other == "absent") | .value.id)' lost`))

	r.restoreEarlierState()
	r.note("the group is put back", began)
	require.Equal(r, state, r.run(printState))
	r.load.ids = ids
	r.load.check()
}

func (r *release) runBackupJob() {
	r.follow("kubectl create job first-backup --from=cronjob/queue-backup")
	r.run("kubectl wait job first-backup --for=condition=Complete --timeout=5m")
}

// restoreEarlierState restores the file before.backup.
func (r *release) restoreEarlierState() { r.runScript(r.block("<before.backup")) }

// mistake is a wrong deletion in a key space.
type mistake struct {
	began   time.Time
	deleted []string
	// before has all records as they were just before the deletion.
	before map[string]string
}

// deleteByMistake deletes records in all groups. Around that deletion, it makes changes that an undo could get wrong.
func (k *keySpace) deleteByMistake() mistake {
	m := mistake{deleted: userKeys()[2:]}
	deletedEarlier, deletedLater := userKeys()[0], userKeys()[1]
	// The scheduled backup has older values of these keys, and lacks the last one.
	m.deleted = append(m.deleted, "new-user")
	for _, key := range m.deleted[len(m.deleted)/2:] {
		k.put(0, key)
	}
	k.remove(deletedEarlier)
	k.checkRecords()

	m.began, m.before = time.Now(), maps.Clone(k.records)
	k.step("a deletion in all groups", func() {
		// The load starts after the first deletion, so that m.before lacks no earlier write.
		k.remove(m.deleted[0])
		k.load.during(func() {
			for _, key := range m.deleted[1:] {
				k.remove(key)
			}
		})
	})

	k.remove(deletedLater)
	k.put(0, m.deleted[0])
	// This backup has the mistake, so inspect must choose an older one.
	k.runBackupJob()
	return m
}

func (k *keySpace) copyVolumes() {
	began := time.Now()
	k.runScript(k.block("copy() {"))
	k.note("the volumes are copied, and the pods are ready", began)
	require.Len(k, strings.Fields(k.run("ls copies")), keySpacePods)
	k.connect()
	k.checkRecords()
}

// findMistake reads the times of the mistake from the copied logs, and returns the replacements for the manual's examples.
func (k *keySpace) findMistake(m mistake) (replacements []string) {
	k.runScript(k.block("inspect log copies/*"), exampleFrom, m.began.Add(-time.Minute).Format(time.RFC3339), "| less", ">deletions")
	var times []time.Time
	groups := map[string]bool{}
	for line := range strings.Lines(k.run("cat deletions")) {
		var stamp, group, key string
		_, err := fmt.Sscan(line, &stamp, &group, &key)
		require.NoError(k, err, line)
		if slices.Contains(m.deleted, key) {
			at, err := time.Parse(time.RFC3339, stamp)
			require.NoError(k, err)
			times, groups[group] = append(times, at), true
		}
	}
	require.Len(k, groups, keySpaceGroups)
	slices.SortFunc(times, time.Time.Compare)
	before := times[0].Add(-time.Millisecond).Format(time.RFC3339Nano)
	after := times[len(times)-1].Add(time.Millisecond).Format(time.RFC3339Nano)

	// Without a usable backup, inspect would use the members' snapshots. It names its base only for a single group.
	oneGroup := fmt.Sprintf("keyspace inspect state copies/* --group 0-of-%d --before %s --base backups", keySpaceGroups, before)
	require.Contains(k, k.run(oneGroup+" >/dev/null"), "the base is backups/")
	return []string{exampleBefore, before, exampleAfter, after, "/backups", "backups"}
}

// copyRecordsBack undoes the mistake under load. All other writes must stay.
func (k *keySpace) copyRecordsBack(m mistake, replacements []string) {
	for _, key := range m.deleted {
		if _, rewritten := k.records[key]; !rewritten {
			k.records[key] = m.before[key]
		}
	}
	k.run(printAuthorities + " >ca.crt")
	service := "--cacert ca.crt --resolve queue:443:" + k.ip + " https://queue"
	k.loaded("the lost records are copied back", keySpacePods, func() {
		k.runScript(k.block("/undelete"), slices.Concat(replacements, []string{"localhost:8080", service})...)
	})
}

// putAllGroupsBack undoes the mistake together with all later writes.
func (k *keySpace) putAllGroupsBack(m mistake, replacements []string) {
	began := time.Now()
	inspect, _, _ := strings.Cut(k.block("--base /backups --backup before.backup"), "\n")
	k.runScript(inspect, replacements...)
	k.restoreEarlierState()
	k.note("all groups are put back", began)
	k.records = maps.Clone(m.before)
	k.checkRecords()
	k.step("writes after the restore", func() {
		for _, key := range userKeys() {
			k.put(0, key)
		}
	})
}
