package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOperations(t *testing.T) {
	t.Parallel()
	var tenants []string
	for i := range 1000 {
		tenants = append(tenants, fmt.Sprint("/tenants/t", i))
	}
	for name, queues := range map[string][]string{"queue": {""}, "tenants": tenants} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRelease(t, name)
			r.apply("image: queue:1")
			r.startLoad(queues)
			r.operate()
			if len(queues) == 1 { // these don't depend on the program
				r.makeMistakes()
			}
			r.reinstall()
		})
	}
}

// TestRenderedChart applies the chart as Argo CD would, with a kubectl whose own namespace is another one.
func TestRenderedChart(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "queue")
	r.createOwnCertificate()
	r.run("kubectl create secret generic own-password --from-literal=password=a-long-password")
	r.set("image: queue:1", "tlsSecret: own-tls", "passwordSecret: own-password", `backup: {schedule: "@yearly"}`)
	apply := "helm template queue ./deploy/chart -f queue.yaml --namespace " + r.namespace +
		" | kubectl --kubeconfig $K/kubeconfig apply -f -"
	r.run(apply)
	require.Empty(r, r.run("kubectl get all,configmap,pvc,pdb,role,rolebinding,serviceaccount "+
		"--namespace default -l app.kubernetes.io/instance -o name"))
	r.startLoad([]string{""})
	r.loaded("applied again", 3, func() { r.run(apply) })
	r.run("kubectl wait pvc queue-backup --for=jsonpath={.status.phase}=Bound --timeout=5m")
	r.follow("kubectl create job first-backup --from=cronjob/queue-backup")
	r.run("kubectl wait job first-backup --for=condition=Complete --timeout=5m")

	r.run("sed -i /onePodPerNode/d queue.yaml")
	r.run(apply)
	r.awaitOutput("kubectl get pod queue-2 -o jsonpath={..message}", "anti-affinity")
}

// startLoad waits for a new installation, and makes the first writes.
func (r *release) startLoad(queues []string) {
	r.follow(rolloutStatus)
	r.connect()
	r.load = newLoad(r.T, "https://"+r.ip, r.tls, queues)
	r.step("install", func() {
		if len(queues) > 1 {
			r.load.forAll(func(queue string) { r.load.do(0, http.MethodPut, queue) })
		}
		r.load.during(func() { time.Sleep(5 * time.Second) })
	})
}

func (r *release) operate() {
	r.loaded("a new image", 3, func() { r.apply("image: queue:2") })
	r.loaded("an image that crashes, and the rollback", 3, func() {
		r.apply("image: queue:crash")
		r.awaitCrash("queue-2")
		r.rollBack()
	})
	r.loaded("rollout restart", 3, func() { r.follow("kubectl rollout restart statefulset queue") })
	r.loaded("each pod is evicted, and loses its volume", 3, func() {
		for _, pod := range []string{"queue-0", "queue-1", "queue-2"} {
			r.run("kubectl delete pvc data-" + pod + " --wait=false")
			r.await("the budget lets "+pod+" go", func() bool {
				_, err := r.try(`echo '{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"` + pod +
					`"}}' | kubectl create --raw /api/v1/namespaces/` + r.namespace + "/pods/" + pod + "/eviction -f -")
				return err == nil
			})
		}
	})
	r.loaded("3 to 5", 5, func() {
		r.apply("replicas: 5")
		r.awaitUse(300)
	})
	r.loaded("5 to 3", 3, func() { r.run("kubectl scale statefulset queue --replicas=3") })
	r.loaded("3 to 5, with an old and a new volume", 5, func() {
		r.run("kubectl delete pvc data-queue-4")
		r.apply()
		r.awaitUse(50)
	})
	r.loaded("a renewed certificate", 5, func() {
		old := r.certificate(r.ip + ":443")
		r.apply()
		for ip := range strings.FieldsSeq(r.run("kubectl get pods " + pods + " -o jsonpath={..podIP}")) {
			r.await(ip+" has renewed", func() bool { return r.certificate(ip+":8080") != old })
		}
	})
	r.loaded("all pods are deleted", 5, func() { r.run("kubectl delete pods " + pods) })
	r.loaded(killed, 5, func() { r.run("kubectl delete pods " + pods + " --grace-period=1") })
}

const killed = "all pods are killed"

// makeMistakes checks what the chart refuses, and that its advice works.
func (r *release) makeMistakes() {
	r.refuse(upgrade+" --set replicas=2", "must be at least voters")
	r.refuse(upgrade+" --set voters=1", "can't lose any")

	r.refuse(upgrade+" --set fullnameOverride=other", "would begin with an empty group")

	orphan := "kubectl delete statefulset --namespace " + r.namespace + " queue --cascade=orphan"
	r.loaded("another size for new volumes", 5, func() {
		r.refuse(upgrade+" --set storage.size=9Gi", orphan)
		r.run(orphan)
		r.apply("storage: {size: 9Gi}")
	})

	r.apply("image: queue:crash")
	r.run("kubectl delete pod queue-3 --grace-period=1")
	r.await("the chart sees that two pods are down", func() bool {
		out, _ := r.try(upgrade + " --set replicas=3 --dry-run=server")
		return strings.Contains(out, "queue-3 and queue-4 don't run")
	})
	r.rollBack()
	r.awaitPods(5)
}

// reinstall checks that nothing founds a second group, and that a backup brings the first one back.
func (r *release) reinstall() {
	r.follow("helm uninstall queue --wait")
	r.run("kubectl wait --for=delete pods " + pods + " --timeout=2m")
	r.refuse(upgrade+" --set replicas=3", "start with replicas=5")

	r.run("kubectl delete configmap queue-bootstrap")
	r.apply()
	r.follow(rolloutStatus)
	require.NotEmpty(r, r.run("kubectl get configmap queue-bootstrap -o jsonpath={.data.withheld}"))
	r.connect()
	r.load.url = "https://" + r.ip
	r.load.check()

	r.restoreBackups()

	r.run("helm uninstall queue --wait")
	r.run("kubectl delete pvc " + pods)
	r.refuse(upgrade, "its volumes are gone")
	r.follow("kubectl delete pvc,secret,configmap " + pods)
	r.run("kubectl get pvc queue-backup")
	r.apply("replicas: 3", "backup: {}")
	r.follow(rolloutStatus)
	r.run(unforcedUpgrade + " --force-replace --server-side=false") // it drops the ticket
	r.loseAllVolumes()
	r.run("helm uninstall queue")
}

func (r *release) loseAllVolumes() {
	r.run("kubectl delete pvc " + pods + " --wait=false")
	r.run("kubectl delete pods " + pods + " --grace-period=1")
	r.run(unforcedUpgrade)
	for _, pod := range []string{"queue-0", "queue-1", "queue-2"} {
		r.await(pod+" waits for its group", func() bool {
			out, _ := r.try("kubectl logs " + pod)
			return strings.Contains(out, "no seed knows of a group")
		})
	}
	time.Sleep(15 * time.Second) // a bootstrap takes five
	require.NotContains(r, r.run("kubectl logs queue-0"), "settled on a group")
}

// loaded runs a step under load, until that many pods are ready. With three, the verdict must
// become good, too. With five, a cluster is still balancing during the next step.
func (r *release) loaded(name string, replicas int, f func()) {
	r.step(name, func() {
		r.load.during(func() {
			f()
			r.awaitPods(replicas)
			if replicas == 3 {
				r.awaitGoodVerdict()
			}
		})
	})
}

func (r *release) awaitGoodVerdict() {
	r.await("the verdict is good", func() bool {
		_, err := r.try("kubectl exec queue-0 -- raftctl members --check")
		return err == nil
	})
}

// step counts the requests of f, and then checks that no write is lost.
func (r *release) step(name string, f func()) {
	l, began := r.load, time.Now()
	l.sent, l.failed, l.slowest = 0, 0, 0
	f()
	line := fmt.Sprintf("%-42s %4d of %5d failed, the slowest took %4.1f s; %3.0f s", name, l.failed,
		l.sent, l.slowest.Seconds(), time.Since(began).Seconds())
	r.Log(line)
	fmt.Fprintln(&r.table, line)
	if name != killed && l.failed > l.sent/100 { // an overloaded machine may cause an election
		r.Errorf("%s: more than 1%% of the requests have failed", name)
	}
	l.check()
}

// awaitUse waits until each of a cluster's five processes has that many replicas. A group's member
// is ready only once it has joined.
func (r *release) awaitUse(replicas int) {
	r.await("the new pods have replicas", func() bool {
		if len(r.load.queues) == 1 {
			return true
		}
		out, _ := r.try("kubectl exec queue-0 -- raftctl members --json 2>/dev/null")
		var view struct{ Processes []struct{ Replicas int } }
		_ = json.Unmarshal([]byte(out), &view) // ask again
		used := 0
		for _, p := range view.Processes {
			if p.Replicas >= replicas {
				used++
			}
		}
		return used == 5
	})
}

func (r *release) connect() {
	r.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: r.name + "." + r.namespace + ".svc"}
	require.True(r, r.tls.RootCAs.AppendCertsFromPEM([]byte(r.run(printAuthorities))))
	r.ip = r.run("kubectl get service queue -o jsonpath={.spec.clusterIP}")
	r.await("the Service leads to a pod", func() bool {
		conn, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Second}, "tcp", r.ip+":443", r.tls)
		return err == nil && conn.Close() == nil
	})
}

// certificate returns the serial number of the one that an address serves.
func (r *release) certificate(addr string) string {
	conn, err := tls.Dial("tcp", addr, r.tls)
	require.NoError(r, err)
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
}
