package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var inside = flag.Bool("inside", false, "the test runs in the namespaces of kube.sh")

// release is one installation of the chart. Commands call it queue, as the manual does.
type release struct {
	*testing.T
	name, manual string
	ip           string // of the Service
	tls          *tls.Config
	load         *load
	table        strings.Builder
}

func TestChart(t *testing.T) {
	if !*inside {
		t.Skip("needs a Kubernetes of its own: run .ci/run kubernetes")
	}
	require.Equal(t, os.Getenv("K")+"/kubeconfig", os.Getenv("KUBECONFIG"), "kube.sh sets these")
	manual, err := os.ReadFile("docs/PRODUCTION.md")
	require.NoError(t, err)
	var tenants []string
	for i := range 1000 {
		tenants = append(tenants, fmt.Sprint("/tenants/t", i))
	}
	for name, queues := range map[string][]string{"queue": {""}, "tenants": tenants} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &release{T: t, name: name, manual: string(manual)}
			defer r.report()
			r.install(queues)
			r.operate()
			if len(queues) == 1 { // these don't depend on the program
				r.makeMistakes()
			}
			r.reinstall()
		})
	}
}

const (
	install = "helm install queue ./deploy/chart --set image=queue:1 --set replicas=3 --wait"
	upgrade = "helm upgrade queue ./deploy/chart --reuse-values"
	pods    = "-l app.kubernetes.io/instance=queue"
)

func (r *release) install(queues []string) {
	r.follow(install)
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
	r.loaded("a new image", 3, func() { r.follow(upgrade + " --set image=queue:2 --wait") })
	r.loaded("an image that crashes, and the rollback", 3, func() {
		r.run(upgrade + " --set image=queue:crash")
		r.await("the pod has crashed twice", func() bool {
			out, _ := r.try("kubectl get pod queue-2 -o jsonpath={..restartCount}")
			return out >= "2" && len(out) == 1
		})
		r.follow("helm rollback queue --wait")
	})
	r.loaded("rollout restart", 3, func() { r.follow("kubectl rollout restart statefulset queue") })
	r.loaded("each pod is evicted, and loses its volume", 3, func() {
		for _, pod := range []string{"queue-0", "queue-1", "queue-2"} {
			r.run("kubectl delete pvc data-" + pod + " --wait=false")
			r.await("the budget lets "+pod+" go", func() bool {
				_, err := r.try(`echo '{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"` + pod +
					`"}}' | kubectl create --raw /api/v1/namespaces/default/pods/` + pod + "/eviction -f -")
				return err == nil
			})
		}
	})
	r.loaded("3 to 5", 5, func() {
		r.follow(upgrade + " --set replicas=5 --wait")
		r.awaitUse(300)
	})
	r.loaded("5 to 3", 3, func() { r.run("kubectl scale statefulset queue --replicas=3") })
	r.loaded("3 to 5, with an old and a new volume", 5, func() {
		r.run("kubectl delete pvc data-queue-4")
		r.run("kubectl scale statefulset queue --replicas=5")
		r.awaitUse(50)
	})
	r.loaded("a renewed certificate", 5, func() {
		old := r.certificate(r.ip + ":443")
		r.follow(upgrade)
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

	const orphan = "kubectl delete statefulset --namespace default queue --cascade=orphan"
	r.loaded("another size for new volumes", 5, func() {
		r.refuse(upgrade+" --set storage.size=9Gi", orphan)
		r.run(orphan)
		r.run(upgrade + " --set storage.size=9Gi --wait")
	})

	r.run(upgrade + " --set image=queue:crash")
	r.run("kubectl delete pod queue-3 --grace-period=1")
	r.await("the chart sees that two pods are down", func() bool {
		out, _ := r.try(upgrade + " --set replicas=3 --dry-run=server")
		return strings.Contains(out, "queue-3 and queue-4 don't run")
	})
	r.run("helm rollback queue") // with --wait, Helm gives up on the pod that is not replaced yet
	r.run("kubectl rollout status statefulset queue --timeout=15m")
}

// reinstall checks that nothing founds a second group, and that a backup brings the first one back.
func (r *release) reinstall() {
	r.follow("helm uninstall queue --wait")
	r.run("kubectl wait --for=delete pods " + pods + " --timeout=2m")
	r.refuse(install, "start with replicas=5")

	r.run("kubectl delete configmap queue-bootstrap")
	r.run(strings.Replace(install, "=3", "=5", 1))
	require.NotEmpty(r, r.run("kubectl get configmap queue-bootstrap -o jsonpath={.data.withheld}"))
	r.connect()
	r.load.url = "https://" + r.ip
	r.load.check()

	r.follow("kubectl exec queue-0 -- raftctl backup - >~/queue.backup")
	r.loseAllVolumes()
	r.follow("kubectl exec queue-0 -- raftctl bootstrap")
	r.run("kubectl rollout status statefulset queue --timeout=15m")
	r.follow("kubectl exec -i queue-0 -- raftctl restore - --yes <~/queue.backup")
	r.load.check()

	r.run("helm uninstall queue --wait")
	r.run("kubectl delete pvc " + pods)
	r.refuse(install, "its volumes are gone")
	r.follow("kubectl delete pvc,secret,configmap " + pods)
	r.run(install)
	r.run(upgrade + " --force-replace --server-side=false") // it drops the ticket
	r.loseAllVolumes()
	r.run("helm uninstall queue")
}

func (r *release) loseAllVolumes() {
	r.run("kubectl delete pvc " + pods + " --wait=false")
	r.run("kubectl delete pods " + pods + " --grace-period=1")
	r.run(upgrade)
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
			r.run("kubectl rollout status statefulset queue --timeout=15m")
			r.await("all pods are ready", func() bool {
				out, _ := r.try("kubectl get pods " + pods + ` -o 'jsonpath={range .items[*]}` +
					`{.metadata.deletionTimestamp}{.status.conditions[?(@.type=="Ready")].status},{end}'`)
				return out == strings.Repeat("True,", replicas)
			})
			if replicas == 3 {
				r.await("the verdict is good", func() bool {
					_, err := r.try("kubectl exec queue-0 -- raftctl members --check")
					return err == nil
				})
			}
		})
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
	authority, err := base64.StdEncoding.DecodeString(
		r.run(`kubectl get secret queue-tls -o 'jsonpath={.data.ca\.crt}'`))
	require.NoError(r, err)
	r.tls = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: r.name + ".default.svc"}
	require.True(r, r.tls.RootCAs.AppendCertsFromPEM(authority))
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

// follow runs a command of the manual.
func (r *release) follow(command string) {
	r.Helper()
	require.True(r, strings.Contains(r.manual, command), "the manual lacks: %s", command)
	r.run(command)
}

func (r *release) run(command string) string {
	r.Helper()
	out, err := r.try(command)
	require.NoError(r, err, "%s\n%s", command, out)
	return out
}

func (r *release) refuse(command, why string) {
	r.Helper()
	out, err := r.try(command)
	require.Error(r, err, command)
	require.Contains(r, out, why)
}

func (r *release) try(command string) (string, error) {
	out, err := exec.Command("sh", "-c", strings.ReplaceAll(command, "queue", r.name)).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (r *release) await(what string, holds func() bool) {
	r.Helper()
	for end := time.Now().Add(15 * time.Minute); !holds(); time.Sleep(2 * time.Second) {
		require.True(r, time.Now().Before(end), "waited in vain until %s", what)
	}
}

func (r *release) report() {
	if r.Failed() {
		out, _ := r.try("kubectl get pods " + pods + "; kubectl exec queue-0 -- raftctl members; " +
			"kubectl logs --prefix --tail=20 " + pods)
		r.Log(out)
	}
	for line := range strings.Lines(r.table.String()) {
		fmt.Printf("=== %-8s %s", r.name, line)
	}
}
