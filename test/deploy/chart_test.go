package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// requiredValues are the values without which the chart can't be rendered outside a cluster.
const requiredValues = "image: q:1\ntlsSecret: own\npasswordSecret: own\n"

func writeIn(t *testing.T, dir, name, text string) (path string) {
	path = filepath.Join(dir, name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// render returns the objects of the release q, by kind.
func render(t *testing.T, chart, values string, flags ...string) map[string]string {
	file := writeIn(t, t.TempDir(), "q.yaml", requiredValues+values)
	out, err := run(t, "helm", append([]string{"template", "q", chart, "-n", "shop", "-f", file}, flags...)...)
	require.NoError(t, err, out)
	objects := map[string]string{}
	for object := range strings.SplitSeq(out, "\n---\n") {
		require.Contains(t, object, "\n  namespace: \"shop\"\n")
		_, rest, _ := strings.Cut(object, "\nkind: ")
		kind, _, _ := strings.Cut(rest, "\n")
		objects[kind] += object
	}
	return objects
}

func TestChartValues(t *testing.T) {
	slow.Test(t)
	objects := render(t, "deploy/chart", `
monitoring: {scrape: true, alerts: true}
caSecret: trust
affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack}]}}
topologySpreadConstraints: [{topologyKey: row}]
podLabels: {team: a, app.kubernetes.io/name: other}
priorityClassName: high
securityContext: {readOnlyRootFilesystem: false}
initContainers: [{name: proxy}]
envFrom: [{secretRef: {name: settings}}]
volumes: [{name: extra}]
volumeMounts: [{mountPath: /extra}]
service: {type: LoadBalancer, port: 8443, annotations: {a: b}}
serviceAccount: {create: false, name: robot}
backup: {schedule: "@daily", keep: 7, storage: {existingClaim: safe}, rclone: {destination: "s:b"}}
`)
	shared := []string{`"team":"a"`, `priorityClassName: "high"`, `serviceAccountName: "robot"`, "settings", "trust",
		`"readOnlyRootFilesystem":false`, `"drop":["ALL"]`, `{"name":"extra"}`, "/extra"}
	for kind, texts := range map[string][]string{
		"StatefulSet": append(shared, `"rack"`, `"kubernetes.io/hostname"`, `"jraft"}},"topologyKey":"row"`, "proxy"),
		"CronJob":     append(shared, "--keep=7", "--verify-with", `claimName: "safe"`, `copy, /backups, "s:b", "--include=/*.backup*"`),
		"Service":     {`type: "LoadBalancer"`, "port: 8443", `{"a":"b"}`},
		"Role":        {`resourceNames: ["q-0","q-1","q-2"], verbs: [delete]`},
		"RoleBinding": {`name: "robot"`},
		"PodMonitor":  {"name: trust"},
	} {
		for _, text := range texts {
			require.Contains(t, objects[kind], text)
		}
	}
	require.NotContains(t, objects["StatefulSet"], `"other"`, "podLabels must not override the selector")
	require.NotContains(t, objects, "ServiceAccount")
	require.NotContains(t, objects, "PersistentVolumeClaim")
}

func TestChartKeepsPodsOnDifferentNodes(t *testing.T) {
	slow.Test(t)
	require.Regexp(t, `"podAntiAffinity":{"requiredDuringScheduling.*"topologyKey":"kubernetes.io/hostname"`,
		render(t, "deploy/chart", "")["StatefulSet"])
	require.Contains(t, render(t, "deploy/chart", "onePodPerNode: null")["StatefulSet"], "podAntiAffinity", "Helm deletes such a value")
	require.NotContains(t, render(t, "deploy/chart", "onePodPerNode: false")["StatefulSet"], "podAntiAffinity")
}

func TestChartChoosesWhereTheStateIs(t *testing.T) {
	slow.Test(t)
	require.NotContains(t, render(t, "deploy/chart", "")["StatefulSet"], "typed-state", "an older image lacks the flag")
	require.Contains(t, render(t, "deploy/chart", "typedState: disk")["StatefulSet"], "- --typed-state=disk\n")
	out, err := run(t, "helm", "template", "q", "deploy/chart", "--set", "typedState=pebble")
	require.Error(t, err)
	require.Contains(t, out, "typedState")
}

func TestChartLimitsTheArchive(t *testing.T) {
	slow.Test(t)
	require.NotContains(t, render(t, "deploy/chart", "")["StatefulSet"], "typed-archive-age", "an older image lacks the flag")
	require.Contains(t, render(t, "deploy/chart", "typedArchiveAge: 30d")["StatefulSet"], "- --typed-archive-age=30d\n")
	out, err := run(t, "helm", "template", "q", "deploy/chart", "--set", "typedArchiveAge=false")
	require.Error(t, err, "YAML reads a bare off as false, which must not pass for the default")
	require.Contains(t, out, "typedArchiveAge")
}

func TestChartAccounts(t *testing.T) {
	slow.Test(t)
	objects := render(t, "deploy/chart", `
serviceAccount: {listPods: false}
backup: {schedule: "@daily", serviceAccount: {create: true, annotations: {role: bucket}}}
`)
	require.NotContains(t, objects["Role"], "list")
	require.Contains(t, objects["Role"], `"q-255"], verbs: [get]`)
	require.Regexp(t, `name: "q-backup"\n.*\n.*\n  annotations: {"role":"bucket"}`, objects["ServiceAccount"])
	require.Contains(t, objects["CronJob"], `serviceAccountName: "q-backup"`)
	require.Contains(t, objects["StatefulSet"], `serviceAccountName: "q"`)
	require.NotContains(t, objects["RoleBinding"], "q-backup")
	require.Contains(t, render(t, "deploy/chart", "")["Role"], "list", "the image may have an older release")
}

func TestChartBackupWithEmptyValuesAndDataMount(t *testing.T) {
	slow.Test(t)
	objects := render(t, "deploy/chart", `
podLabels:
podAnnotations:
env:
resources:
service:
serviceAccount:
volumeMounts: [{name: data, mountPath: /cache, subPath: cache}]
backup: {schedule: "@daily", timeoutSeconds: null, rclone: {destination: "s:b"}}
`)
	require.Contains(t, objects["StatefulSet"], "/cache")
	require.NotContains(t, objects["CronJob"]+objects["ConfigMap"], "/cache", "these pods have no volume named data")
	require.NotContains(t, objects["CronJob"], "activeDeadlineSeconds")
}

// The manual deletes the volumes of a release by this label.
func TestNoReleaseHasInstanceLabelOfBackups(t *testing.T) {
	slow.Test(t)
	claim := render(t, "deploy/chart", "backup: {schedule: '@daily'}")["PersistentVolumeClaim"]
	_, rest, found := strings.Cut(claim, "app.kubernetes.io/instance: ")
	require.True(t, found, claim)
	instance, _, _ := strings.Cut(rest, "}")
	out, err := run(t, "helm", "template", instance, "deploy/chart", "-f", writeIn(t, t.TempDir(), "q.yaml", requiredValues))
	require.Error(t, err)
	require.Contains(t, out, "letters, digits and hyphens")
}

func TestChartOnOpenShift(t *testing.T) {
	slow.Test(t)
	objects := render(t, "deploy/chart", "backup: {schedule: '@daily'}\npodSecurityContext: {fsGroup: 1000680000}",
		"--api-versions", "security.openshift.io/v1")
	for _, kind := range []string{"StatefulSet", "CronJob", "Job"} {
		require.NotContains(t, objects[kind], "65532")
		require.Contains(t, objects[kind], `"fsGroup":1000680000`)
	}
}

// With --reuse-values, the values of the old chart even replace the defaults of the new one.
func TestChartWithValuesOfRelease7(t *testing.T) {
	slow.Test(t)
	chart := t.TempDir()
	require.NoError(t, os.CopyFS(chart, os.DirFS("../../deploy/chart")))
	writeIn(t, chart, "values.yaml", read(t, "test/deploy/testdata/values-9e341301.yaml"))
	require.Equal(t, render(t, "deploy/chart", ""), render(t, chart, ""))
}

func TestChartAsSubchart(t *testing.T) {
	slow.Test(t)
	parent := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(parent, "charts/jraft"), os.DirFS("../../deploy/chart")))
	writeIn(t, parent, "Chart.yaml", `apiVersion: v2
name: shop
version: 1.0.0
dependencies:
  - {name: jraft, version: "*", alias: orders}
  - {name: jraft, version: "*", alias: stock, condition: stock.enabled}
`)
	writeIn(t, parent, "values.yaml", `
orders: {image: a, tlsSecret: a, passwordSecret: a}
stock: {image: b, tlsSecret: b, passwordSecret: b, enabled: true}
`)
	out, err := run(t, "helm", "template", "q", parent)
	require.Error(t, err)
	require.Contains(t, out, "give one of them a fullnameOverride")

	require.NotContains(t, render(t, parent, "stock: {enabled: false}")["StatefulSet"], "stock")
	for _, text := range render(t, parent, "stock: {fullnameOverride: stock}") {
		require.Regexp(t, `\n  name: "?q`, text)
		require.Regexp(t, `\n  name: "?stock`, text)
	}
}
