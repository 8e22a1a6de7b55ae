package kubernetes

import (
	"maps"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestUpgradeFromLastRelease installs the chart and the image of the last release, and upgrades both under load. Then it
// restores a backup of that release: into the upgraded group, and into a new installation.
func TestUpgradeFromLastRelease(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "queue")
	r.set("image: queue:last")
	r.run(strings.Replace(upgrade, "./deploy", "$K/out/last/deploy", 1))
	r.startLoad([]string{""})
	r.follow("kubectl exec queue-0 -- raftctl backup - >~/queue.backup")
	backedUp := maps.Clone(r.load.ids)
	requireImages := func(image string) {
		images := r.run("kubectl get pods " + pods + " -o jsonpath={.items[*].spec.containers[0].image}")
		require.Equal(r, []string{image, image, image}, strings.Fields(images))
	}
	requireImages("queue:last")

	upgradeBoth := func() { r.apply("image: queue:1") }
	r.loaded("the upgrade from the last release", 3, upgradeBoth)
	requireImages("queue:1")
	r.loaded("the rollback to it", 3, r.rollBack)
	requireImages("queue:last")
	r.loaded("the second upgrade", 3, upgradeBoth)
	requireImages("queue:1")

	restore := func(where string) {
		r.follow(restoreFromFile)
		r.load.ids = maps.Clone(backedUp)
		r.load.check()
		r.Log("restored", where)
	}
	restore("into the upgraded group")

	r.follow("helm uninstall queue --wait")
	r.follow("kubectl delete pvc,secret,configmap " + pods)
	r.apply()
	r.startLoad([]string{""})
	r.refuse(strings.Replace(restoreFromFile, " --hold=false", "", 1), "add --hold for a copy")
	r.load.check()
	restore("into a new installation")
}
