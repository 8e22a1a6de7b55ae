package admin_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

// A deposed leader no longer reports the others' logs. The page may keep the last known end only for a member that is down.
func TestPageForgetsTheLogsOfRunningMembers(t *testing.T) {
	slow.Test(t)
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("needs Node.js")
	}
	page, err := os.ReadFile("page/page.js")
	require.NoError(t, err)
	script := exec.CommandContext(t.Context(), "node")
	script.Stdin = strings.NewReader(regexp.MustCompile(`(?s)// millis reads.*// Actions\.`).FindString(string(page)) + `
		const report = (leader, own, others) => ({id: "n1", leader, role: "follower", log: {durable: own},
			members: ["n1", "n2", "n3"].map(id => ({id, role: "voter", durable: others}))});
		var before = understand(report("n1", 4, 4));
		const after = understand({...report("n2", 500), processes: [{id: "n3", state: "killed"}]});
		console.log(JSON.stringify(after.members.map(m => m.durable)));`)
	out, err := script.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.JSONEq(t, "[500, null, 4]", string(out))
}
