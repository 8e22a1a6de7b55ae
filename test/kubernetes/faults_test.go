package kubernetes

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
)

// restartLimit is the time within which the manual promises the restart of a frozen pod.
const restartLimit = 2 * time.Minute

// TestFaults has the faults that leave a pod in place: it is cut off, it is frozen, or its node dies.
func TestFaults(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "queue")
	// The second node has room for one pod, and admits only pods with this toleration.
	r.run(`bash "$KUBE" addnode`)
	r.apply("image: queue:1", "tolerations: [{key: mortal, operator: Exists}]",
		"affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, preference: "+
			"{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node2]}]}}]}}")
	r.startLoad([]string{""})
	r.checkPermissions()
	r.run("kubectl drain node2 --ignore-daemonsets --delete-emptydir-data --dry-run=server")

	r.cutOff("queue-1")
	r.freeze("queue-0")
	r.killNode()
}

func (r *release) checkPermissions() {
	const can = "kubectl auth can-i --as system:serviceaccount:NS:queue "
	ask := strings.Replace(can, "NS", r.namespace, 1)
	r.run(ask + "get pod/queue-7")
	r.refuse(ask+"get pod/other", "no")
	r.refuse(ask+"list pods", "no")

	// An installation keeps the permission that its program may need.
	r.run(upgrade + " --set serviceAccount.listPods=true")
	r.apply()
	r.run(ask + "list pods")
	r.apply("serviceAccount: {listPods: false}")
	r.refuse(ask+"list pods", "no")
}

// cutOff separates a pod from its peers, while the clients that are connected to it can still reach it.
func (r *release) cutOff(pod string) {
	defer r.connectClientsTo(pod)()
	ip := r.run("kubectl get pod " + pod + " -o jsonpath={.status.podIP}")
	filter := func(action string) {
		r.run("for side in -s -d; do for port in --sport --dport; do iptables " + action +
			" FORWARD $side " + ip + " -p tcp $port 7000 -j DROP || exit; done; done")
	}
	filter("-I")
	r.writeWithEachClient("cut off")
	r.awaitOutput("kubectl get pod "+pod+" -o jsonpath={..ready}", "^false$")
	filter("-D")
	r.awaitPods(3)
	require.Equal(r, "0", r.restarts(pod), "a restart does not help a pod that is cut off")
	r.load.check()
}

// freeze stops a pod's process with SIGSTOP, and starts a rollout before the liveness probe has noticed.
func (r *release) freeze(pod string) {
	defer r.connectClientsTo(pod)()
	pid, frozen := r.processOf(pod), time.Now()
	r.run("kill -STOP " + pid)
	r.writeWithEachClient("frozen")
	require.Equal(r, "0", r.restarts(pod), "the clients must not need the restart")

	r.apply("image: queue:2")
	r.await("the frozen process is killed", func() bool {
		_, err := os.Stat("/proc/" + pid)
		return err != nil || time.Since(frozen) > restartLimit
	})
	r.awaitOutput("kubectl get pod "+pod+" -o jsonpath={..ready}", "^true$")
	r.note("a frozen pod is ready again", frozen)
	require.Less(r, time.Since(frozen), restartLimit)
	r.awaitPods(3)
	r.load.check()
}

// killNode kills the second node with its pod, and follows the manual's steps for a dead node.
func (r *release) killNode() {
	const onNode = "kubectl get pods " + pods + " --field-selector spec.nodeName=node2 -o name"
	lost := strings.TrimPrefix(r.run(onNode), "pod/")
	require.NotEmpty(r, lost)
	r.run(`bash "$KUBE" killnode`)
	r.run("kubectl wait pod " + lost + " --for=condition=Ready=false --timeout=10m")

	const release = "kubectl taint node NODE node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
	require.Contains(r, r.manual, release)
	taint := strings.Replace(release, "NODE", "node2", 1)
	for _, helm3 := range []bool{true, false} {
		r.helm3 = helm3
		r.refuse(upgrade+" --set image=queue:crash", taint)
	}
	r.checkRoutineUpgradeBesideDeadNode()

	healthy := "queue-0"
	if lost == healthy {
		healthy = "queue-1"
	}
	r.run("kubectl delete pod " + healthy + " --wait=false")
	r.awaitOutput("kubectl logs "+healthy, taint)
	r.load.check()

	r.loaded("the pod of a dead node is released", 3, func() { r.run(taint) })
	r.run(upgrade + " --set image=queue:1 --dry-run=server")
	r.run("kubectl delete node node2")
}

// checkRoutineUpgradeBesideDeadNode checks that an upgrade which changes no pod, as for a new certificate, is accepted.
func (r *release) checkRoutineUpgradeBesideDeadNode() {
	r.apply()
	require.Empty(r, r.run("kubectl get pods "+pods+" -o jsonpath={..deletionTimestamp}"))
}

// connectClientsTo replaces the load's clients by two whose connections through the Service lead to the pod. The first
// is package client, over HTTP/2. The second only repeats its requests, over HTTP/1, as in another language.
func (r *release) connectClientsTo(pod string) (restore func()) {
	own := client.New(r.load.url)
	own.TLSClientConfig = r.tls
	before := r.load.clients
	r.load.clients = [2]http.Client{
		{Transport: own},
		{Transport: &http.Transport{TLSClientConfig: r.tls.Clone()}, Timeout: before[0].Timeout},
	}
	password := r.run(`kubectl get secret queue-password -o 'go-template={{base64decode .data.password}}'`)
	for i := range r.load.clients {
		c := &r.load.clients[i]
		r.await("a connection leads to "+pod, func() bool {
			c.CloseIdleConnections()
			return r.memberOf(c, password) == pod
		})
		require.Equal(r, pod, r.memberOf(c, password), "the connection is kept")
	}
	return func() {
		own.CloseIdleConnections()
		r.load.clients = before
	}
}

// memberOf returns the ID of the member that answers the client.
func (r *release) memberOf(c *http.Client, password string) string {
	request, err := http.NewRequestWithContext(r.Context(), http.MethodGet, r.load.url+"/raft/status", nil)
	require.NoError(r, err)
	request.SetBasicAuth("", password)
	response, err := c.Do(request)
	require.NoError(r, err)
	defer response.Body.Close()
	var body bytes.Buffer
	_, err = body.ReadFrom(response.Body)
	require.NoError(r, err)
	var status struct{ ID string }
	require.NoError(r, json.Unmarshal(body.Bytes(), &status))
	return status.ID
}

// writeWithEachClient sends one write through each client, and fails unless both succeed.
func (r *release) writeWithEachClient(fault string) {
	began, done := time.Now(), make(chan string)
	for i, name := range []string{"package client", "a plain HTTP/1 client"} {
		go func() {
			r.load.enqueue(i, "")
			done <- name
		}()
	}
	for range r.load.clients {
		r.note(<-done+" leaves a pod that is "+fault, began)
	}
	require.False(r, r.Failed())
}

func (r *release) restarts(pod string) string {
	return r.run("kubectl get pod " + pod + " -o jsonpath={..restartCount}")
}

// processOf returns the process ID of a pod's member. The test's namespace has only the processes of its own Kubernetes.
func (r *release) processOf(pod string) string {
	flag := "\x00--addr=" + pod + ".queue-members." + r.namespace + ".svc:7000\x00"
	entries, err := os.ReadDir("/proc")
	require.NoError(r, err)
	for _, e := range entries {
		if _, err := strconv.Atoi(e.Name()); err != nil {
			continue
		}
		if line, _ := os.ReadFile(filepath.Join("/proc", e.Name(), "cmdline")); bytes.Contains(line, []byte(flag)) {
			return e.Name()
		}
	}
	require.FailNow(r, "no process runs "+pod)
	return ""
}
