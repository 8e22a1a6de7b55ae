package admin_test

import (
	"fmt"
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
	const followerWrites = "The group can write, as far as n1 can tell. n2 leads. Only the leader's page shows how the others are."
	voters := func(idsAndStates ...string) string {
		var members []string
		for _, m := range idsAndStates {
			id, state, _ := strings.Cut(m, " ")
			members = append(members, fmt.Sprintf(`{id: %q, role: "voter", state: %q}`, id, state))
		}
		return strings.Join(members, ", ")
	}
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
		{`"n2", {}, ["up", "up"]`, followerWrites},
		{`"", {}, ["up", "silent"]`,
			"The group can't write: n1 knows no leader. 1 of 3 voters is known to run, and 2 are needed. n2 is down."},
		{`"n1", {health: {problems: [{member: "n1", kind: "failed"}]}}, ["failed"]`,
			"It is not known whether the group can write: n1 has failed."},
		{`"", {members: []}`, "n1 can't write: it is not a member of a group."},
		{`"", {health: {problems: [{member: "n1", kind: "removed"}]}}, ["up"]`, "n1 can't write: it was removed from the group."},

		// A follower that is behind may not list its leader yet.
		{`"n2", {}`, followerWrites},
		{`"n4", {}, ["up"]`, strings.Replace(followerWrites, "n2", "n4", 1)},
		// A read proves a quorum, even if this member reaches only the leader.
		{`"n2", {members: [{id: "n1", role: "learner"}, ` + voters("n2 up", "n3 silent", "n4 silent") + `]}`,
			strings.Replace(followerWrites, "Only", "n3 and n4 are down. Only", 1)},
		{`"", {members: [{id: "n1", role: "learner"}, ` + voters("n2") + `]}`,
			"It is not known whether the group can write: n1 knows no leader. 0 of 1 voter are known to run, and 1 is needed."},
		{`"", {health: {problems: [{member: "n1", kind: "mismatched"}]}}, ["up"]`,
			"It is not known whether the group can write: n1 knows no leader. 1 of 3 voters is known to run, and 2 are needed."},
		{`"", {members: [` + voters("n1 up", "n2 up") + `, {id: "n3", role: "leaving voter"}]}`,
			"The group can't write: n1 knows no leader. 2 of 2 voters run, and 2 are needed, as well as a majority of the former voters."},

		// Reads succeed in these groups, although writes may fail.
		{`"n2", {health: {problems: [{member: "n1", kind: "witness-full"}]}}, ["up", "up"]`,
			"The group can't write: the log of the witness n1 has reached its limit."},
		{`"n2", {health: {problems: [{member: "n1", kind: "disk-full"}]}}, ["up", "up"]`,
			"It is not known whether the group can write: n1 has no room for writes. n2 leads."},

		{`"n2", {read_time: "", health: {problems: [{member: "n1", kind: "diverged"}]}}, ["up", "up"]`,
			"It is not known whether the group can write: n1 has diverged, and refuses writes. n2 leads."},
		{`"n1", {health: {leads: true, can_commit: true, spare: 1, problems: [{kind: "diverged"}]}}, ["up", "up", "up"]`,
			"The group can write. n1 leads. The members' states differ. 1 voter to spare."},
		{`"n2", {health: {problems: [{kind: "diverged"}]}}, ["up", "up"]`,
			strings.Replace(followerWrites, "Only", "The members' states differ. Only", 1)},
	}
	var script, want strings.Builder
	for _, c := range cases {
		script.WriteString("console.log(judge(understand(report(" + c.report + "), undefined, true)).headline);")
		want.WriteString(c.headline + "\n")
	}
	require.Equal(t, want.String(), runScript(t, script.String()))
}

// A hidden tab shows only its title.
func TestTitleIsDegradedByAnyProblem(t *testing.T) {
	slow.Test(t)
	require.Equal(t, "n1 leads\ndegraded · n1 leads\ndegraded · n1 leads\n", runScript(t, `
		for (const problems of [[], [{member: "n2", kind: "disk-full"}], [{kind: "diverged"}]]) {
			const health = {leads: true, can_commit: true, problems};
			console.log(judge(understand(report("n1", {health}, ["up", "up", "up"]), undefined, true)).tab);
		}`))
}
