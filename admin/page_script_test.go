package admin_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// runScript runs JavaScript beside the page's module group.js, and returns what the script prints. The script can call
// report(leader, fields, states), which returns the status of n1 in a group of three.
func runScript(t *testing.T, text string) string {
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("needs Node.js")
	}
	script := exec.CommandContext(t.Context(), "node", "--input-type=module")
	script.Dir = t.TempDir()
	require.NoError(t, os.CopyFS(script.Dir, os.DirFS("page")))
	require.NoError(t, os.WriteFile(filepath.Join(script.Dir, "package.json"), []byte(`{"type": "module"}`), 0o600))
	script.Stdin = strings.NewReader(`import { judge, understand } from "./group.js";
		const report = (leader, fields, states = []) => ({id: "n1", leader, role: "follower", log: {}, read_time: "1ms",
			members: ["n1", "n2", "n3"].map((id, i) => ({id, role: "voter", state: states[i]})), ...fields});` + text)
	out, err := script.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// A deposed leader no longer reports the others' logs. The page may keep the last known end only for a member that is down.
func TestPageForgetsTheLogsOfRunningMembers(t *testing.T) {
	slow.Test(t)
	require.JSONEq(t, "[500, null, 4]", runScript(t, `
		const before = understand(report("n1", {members: ["n1", "n2", "n3"].map(id => ({id, role: "voter", durable: 4}))}));
		const after = understand(report("n2", {log: {durable: 500}, processes: [{id: "n3", state: "killed"}]}), before);
		console.log(JSON.stringify(after.members.map(m => m.durable)));`))
}

func TestHeadlineSaysFirstWhetherTheGroupCanWrite(t *testing.T) {
	slow.Test(t)
	const leads = `health: {leads: true, can_commit: true, spare: 1}`
	cases := []struct{ report, headline string }{
		{`"n1", {` + leads + `}, ["up", "up", "up"]`, "The group can write. n1 leads. All members answer. 1 voter to spare."},
		{`"n1", {` + leads + `}, ["up", "up"]`, "The group can write. n1 leads. n3 was not seen to work yet. No voter to spare."},
		{`"n1", {` + leads + `}, ["up", "up", "silent"]`, "The group can write. n1 leads. n3 is down. No voter to spare."},
		{`"n1", {` + leads + `}, ["up", "silent", "silent"]`,
			"The group can't write: 1 of 3 voters runs, and 2 are needed. n2 and n3 are down, or n1 is cut off."},
		{`"n1", {` + leads + `, read_time: ""}, ["up", "up", "up"]`,
			"It is not known whether the group can write: a read got no answer in time. n1 was the last to lead."},
		{`"n1", {health: {leads: true}}, ["up", "up", "up"]`,
			"The group can't write: n1 leads, but commits nothing. 3 of 3 voters run, and 2 are needed."},
		{`"n2", {}, ["up", "up"]`,
			"The group can write, as far as n1 can tell. n2 leads. Only the leader's page shows how the others are."},
		{`"", {}, ["up", "silent"]`,
			"The group can't write: n1 knows no leader. 1 of 3 voters is known to run, and 2 are needed. n2 is down."},
		{`"n1", {health: {problems: [{member: "n1", kind: "failed"}]}}, ["failed"]`,
			"It is not known whether the group can write: n1 has failed."},
		{`"", {members: []}`, "n1 can't write: it is not a member of a group."},
	}
	var script, want strings.Builder
	for _, c := range cases {
		script.WriteString("console.log(judge(understand(report(" + c.report + "), undefined, true)).headline);")
		want.WriteString(c.headline + "\n")
	}
	require.Equal(t, want.String(), runScript(t, script.String()))
}
