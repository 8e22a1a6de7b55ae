package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

const decideFile = "service/internal/statefulset/decide.go"

// podMutants are defects of pods that stop, leave or bootstrap. The tests of package service that
// run pods in virtual time must find them.
var podMutants = []mutant{
	{"a pod that is scaled away hands nothing over", decideFile, [][2]string{
		{"return Leave, ", "return Stop, "}}},
	{"a pod leaves before its replicas have moved", "service/cluster_leave.go", [][2]string{
		{"if !placed && stored == 0 {", "if placed || true {"}}},
	{"a pod leaves before its vote has moved", "autopilot/autopilot.go", [][2]string{
		{"s.Removed || p.joiner.left()", "s.Removed || true"}}},
	{"a pod stops at the first denial", "service/kubernetes.go", [][2]string{
		{"time.Since(p.there) < blindTime", "time.Since(p.there) < askPause/2"}}},
	{"a pod that has left stays drained", "service/cluster_leave.go", [][2]string{
		{"if _, err := os.Stat(file); err != nil {", "if true {"}}},
	{"a pod that is not ready stops at once", decideFile, [][2]string{
		{"len(f.Ready()) == 0 && f.Steady >= patience", "!self.Ready"}}},
	{"a pod leaves a new permit to bootstrap open", "service/kubernetes.go", [][2]string{
		{"if pilot.Node() != nil {", "if false {"}}},
	{"a pod replaces no broken pod while none is ready", "service/internal/statefulset/replace.go", [][2]string{
		{"proven || lasted(p.RunningSince, now)", "proven || p.Ready"}}},
}

// podTests names the test that each of them must fail. Even seeds have a group, odd ones a cluster.
var podTests = map[string]string{
	"a pod that is scaled away hands nothing over": "TestLongPodsLeaveUnderFaults/[02]",
	"a pod leaves before its replicas have moved":  "TestLongPodsLeaveUnderFaults/[13]",
	"a pod leaves before its vote has moved":       "TestLongPodsLeaveUnderFaults/[0246]",
	"a pod stops at the first denial":              "TestAPodWaitsThroughAFailedProbeAndADenial",
	"a pod that has left stays drained":            "TestPodsLeaveAClusterAndReturn",
	"a pod that is not ready stops at once":        "TestAPodWaitsThroughAFailedProbeAndADenial",
	"a pod leaves a new permit to bootstrap open":  "TestPodsBootstrapOnce",

	"a pod replaces no broken pod while none is ready": "TestPodWithoutQuorumReplacesBrokenPods",
}

// failPods runs those tests with the mutants that they must find.
func failPods(t *testing.T, list []mutant) {
	list = slices.DeleteFunc(slices.Clone(list), func(m mutant) bool { return !m.isIn(podMutants) })
	t.Setenv("JRAFT_LONG", "1")
	programs := plant(t, "../../service", list, "-test.run", "TestLongPodsLeaveUnderFaults/0")
	for _, m := range list {
		t.Run(m.name, func(t *testing.T) {
			out, _ := runPlanted(programs[m.name](t), m.name, "-test.run", podTests[m.name],
				"-test.timeout", "5m")
			require.Regexp(t, `--- FAIL: Test\w*Pod`, out)
		})
	}
}
