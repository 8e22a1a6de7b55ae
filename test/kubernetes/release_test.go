package kubernetes

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var inside = flag.Bool("inside", false, "the test runs in the namespaces of kube.sh")

const (
	unforcedUpgrade = "helm upgrade --install queue ./deploy/chart -f queue.yaml"
	upgrade         = unforcedUpgrade + " --force-conflicts"
	rolloutStatus   = "kubectl rollout status statefulset queue"
	restoreFromFile = "kubectl exec -i queue-0 -- raftctl restore - --hold=false --yes <~/queue.backup"
	pods            = "-l app.kubernetes.io/instance=queue"
	// printAuthorities prints ca.crt of every Secret in the namespace.
	printAuthorities = `kubectl get secrets -o 'go-template={{range .items}}{{with index .data "ca.crt"}}` +
		`{{base64decode .}}{{end}}{{end}}'`

	// patience bounds each command and each wait.
	patience = 15 * time.Minute
)

// release is one installation of the chart, in a namespace of its own. Commands call it queue, as the manual does.
type release struct {
	*testing.T
	name, namespace, manual string
	// home is the directory in which commands run. It has the file of values, and a kubeconfig for the namespace.
	home  string
	helm3 bool
	// ip is the address of the Service.
	ip    string
	tls   *tls.Config
	load  *load
	table strings.Builder
}

// newRelease prepares the namespace for the program with the given name.
func newRelease(t *testing.T, name string) *release {
	if !*inside {
		t.Skip("needs a Kubernetes of its own: run .ci/run kubernetes")
	}
	require.Equal(t, os.Getenv("K")+"/kubeconfig", os.Getenv("KUBECONFIG"), "kube.sh sets these")
	var manual []byte
	for _, page := range []string{
		"operate/KUBERNETES", "BACKUPS", "cluster/OPERATE",
		"service/POINT_IN_TIME_RECOVERY",
	} {
		text, err := os.ReadFile("docs/" + page + ".md")
		require.NoError(t, err)
		manual = append(manual, text...)
	}
	r := &release{T: t, name: name, manual: string(manual), home: t.TempDir(),
		namespace: strings.ToLower(strings.NewReplacer("Test", "", "/", "-").Replace(t.Name()))}
	require.NoError(t, os.CopyFS(filepath.Join(r.home, "deploy"), os.DirFS("deploy")))
	r.run("touch queue.yaml && cp $K/kubeconfig . && kubectl config set-context --current --namespace " + r.namespace)
	r.run("kubectl create namespace " + r.namespace)
	r.run("kubectl label namespace " + r.namespace + " pod-security.kubernetes.io/enforce=restricted")
	t.Cleanup(func() {
		r.report()
		// The pods must not wait for their grace period. Kubernetes may need minutes more to remove the namespace.
		r.run("kubectl delete namespace --wait=false " + r.namespace)
		r.awaitOutput("kubectl get pods -o name", "^$")
	})
	// The pods of all tests must fit on one small node.
	r.set("resources: {requests: {cpu: 50m}}", "onePodPerNode: false")
	return r
}

// set replaces top-level keys in the file of values. Each line has a key and its value.
func (r *release) set(lines ...string) {
	file := filepath.Join(r.home, r.name+".yaml")
	text, err := os.ReadFile(file)
	require.NoError(r, err)
	for _, line := range lines {
		key, _, _ := strings.Cut(line, ":")
		text = regexp.MustCompile(`(?m)^`+key+`:.*\n([ -].*\n)*`).ReplaceAll(text, nil)
		text = fmt.Appendln(text, strings.ReplaceAll(line, "queue", r.name))
	}
	require.NoError(r, os.WriteFile(file, text, 0o600))
}

// apply edits the file of values as set does, and installs or upgrades the release.
func (r *release) apply(lines ...string) {
	r.Helper()
	r.set(lines...)
	r.follow(upgrade)
}

func (r *release) rollBack() {
	r.Helper()
	r.follow("helm rollback queue --force-conflicts")
	r.follow("helm get values queue -o yaml >queue.yaml")
}

// awaitPods waits until the rollout is complete, and there are just that many pods, all of them ready.
func (r *release) awaitPods(replicas int) {
	r.Helper()
	r.follow(rolloutStatus)
	r.await("all pods are ready", func() bool {
		out, _ := r.try("kubectl get pods " + pods + ` -o 'jsonpath={range .items[*]}` +
			`{.metadata.deletionTimestamp}{.status.conditions[?(@.type=="Ready")].status},{end}'`)
		return out == strings.Repeat("True,", replicas)
	})
}

// awaitCrash waits until the container of each named pod has been restarted twice.
func (r *release) awaitCrash(names ...string) {
	r.Helper()
	for _, name := range names {
		r.awaitOutput("kubectl get pod "+name+" -o jsonpath={..restartCount}", "^[2-9]$")
	}
}

// awaitOutput repeats a command until its output matches a regular expression.
func (r *release) awaitOutput(command, pattern string) {
	r.Helper()
	want := regexp.MustCompile(pattern)
	r.await(command+" prints "+pattern, func() bool {
		out, _ := r.try(command)
		return want.MatchString(out)
	})
}

// follow runs a command of the manual.
func (r *release) follow(command string) {
	r.Helper()
	require.True(r, strings.Contains(r.manual, command), "the manual lacks: %s", command)
	r.run(command)
}

// block returns the only shell block of the manual that contains the text.
func (r *release) block(text string) string {
	r.Helper()
	var found []string
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(r.manual, -1) {
		if strings.Contains(match[1], text) {
			found = append(found, match[1])
		}
	}
	require.Len(r, found, 1, "the blocks of the manual with: %s", text)
	return found[0]
}

// runScript runs a script with bash, and fails at the first command that fails. The further arguments are pairs of an
// example in the script and its replacement.
func (r *release) runScript(script string, replacements ...string) string {
	r.Helper()
	script = strings.NewReplacer(replacements...).Replace(script)
	return r.run("bash -ec '" + strings.ReplaceAll(script, "'", `'\''`) + "'")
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
	if r.helm3 {
		command = "PATH=$K/helm3/bin:$PATH; " + strings.ReplaceAll(command, " --force-conflicts", "")
	}
	// The test's own context has ended by the time of the cleanup.
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", strings.ReplaceAll(command, "queue", r.name))
	cmd.Dir, cmd.WaitDelay = r.home, time.Minute
	cmd.Env = append(os.Environ(), "HOME="+r.home, "KUBECONFIG="+r.home+"/kubeconfig")
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (r *release) await(what string, holds func() bool) {
	r.Helper()
	for end := time.Now().Add(patience); !holds(); time.Sleep(2 * time.Second) {
		require.True(r, time.Now().Before(end), "waited in vain until %s", what)
	}
}

// note adds the time since an event to the table of results.
func (r *release) note(what string, since time.Time) {
	line := fmt.Sprintf("%s after %.0f s", what, time.Since(since).Seconds())
	r.Log(line)
	fmt.Fprintln(&r.table, line)
}

func (r *release) report() {
	if r.Failed() {
		out, _ := r.try("kubectl get pods; kubectl exec queue-0 -- raftctl members; " +
			"kubectl logs --prefix --tail=20 " + pods)
		fmt.Fprintln(&r.table, out) // .ci/run drops the other lines of a long output
	}
	for line := range strings.Lines(r.table.String()) {
		fmt.Printf("=== %-18s %s", r.namespace, line)
	}
}
