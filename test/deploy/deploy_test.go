package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// run runs a program at the root of the repository, where it finds no Kubernetes.
func run(t *testing.T, program string, args ...string) (string, error) {
	if _, err := exec.LookPath(program); err != nil {
		t.Skip(program, "is not installed")
	}
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = "../..", []string{"HOME=" + t.TempDir(), "KUBECONFIG=" + os.DevNull}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(filepath.Join("../..", path))
	require.NoError(t, err)
	return string(text)
}

func TestTheChartHasTheAlerts(t *testing.T) {
	require.Equal(t, read(t, "contrib/prometheus/alerts.yml"), read(t, "deploy/chart/alerts.yml"),
		"cp contrib/prometheus/alerts.yml deploy/chart/")
}

func TestAlerts(t *testing.T) {
	out, err := run(t, "promtool", "test", "rules", "contrib/prometheus/alerts_test.yml")
	require.NoError(t, err, out)
}

func TestChart(t *testing.T) {
	const own = "image=q:1,tlsSecret=own,passwordSecret=own"
	out, err := run(t, "helm", "lint", "--strict", "deploy/chart", "--set", "image=q:1")
	require.NoError(t, err, out)
	require.Contains(t, out, "0 chart(s) failed")

	out, err = run(t, "helm", "template", "q", "deploy/chart", "--set",
		own+",monitoring.scrape=true,monitoring.alerts=true")
	require.NoError(t, err, out)
	require.NotContains(t, out, "kind: Secret")
	require.Contains(t, out, "kind: PodMonitor")
	require.Contains(t, out, "credentials: {name: own, key: metrics}")
	require.Contains(t, out, "alert: RaftAllMembersGone")

	for values, why := range map[string]string{
		"image=":            "name your program's image",
		"replicas=2":        "must be at least voters",
		"voters=2":          "voters",
		"replica=5":         "replica",
		"args={--voters=1}": "which the chart sets itself",
		"tlsSecret=":        "each rendering would replace the authority",
		"passwordSecret=":   "each rendering would replace the authority",
	} {
		out, err := run(t, "helm", "template", "q", "deploy/chart", "--set", own, "--set", values)
		require.Error(t, err, values)
		require.Contains(t, out, why)
	}
}

func TestUnit(t *testing.T) {
	dir := t.TempDir()
	unit := filepath.Join(dir, "queue.service")
	text := strings.Replace(read(t, "deploy/jraft.service"), "/usr/local/bin", dir, 1)
	require.NoError(t, os.WriteFile(unit, []byte(text), 0o644))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "queue"), nil, 0o755))
	out, err := run(t, "systemd-analyze", "verify", "--man=no", unit)
	require.NoError(t, err, out)
	require.NotContains(t, out, "queue.service", "a setting that it ignores is no error")
}
