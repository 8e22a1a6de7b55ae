package uitest

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/jraft-go/jraft/internal/test/launch"
)

// TestPageOfAFullWitness fills the log of a witness. The witness still hears its leader, but the group refuses commands.
func TestPageOfAFullWitness(t *testing.T) {
	all := startServices(t, launch.Build(t, aGroup.dir), 3, "--label", "note=<img/src/onerror=alert(1)>"+strings.Repeat("x", 60))
	witness := all[2]
	witness.Kill()
	witness.start("--dir", t.TempDir(), "--witness", "--witness-limit", "1MiB")
	ctx := visit(t, witness.page())
	await(t, ctx, "a member that waits", summary("n3 can't write: it is not a member of a group"))
	inspect(t, ctx, "waits")

	post(t, all[0].page()+"bootstrap")
	awaitReady(t, all[0].web)
	awaitReady(t, all[1].web)
	await(t, ctx, "a group that is well", summary("The group can write"))
	await(t, ctx, "a label as text", says("#members", "note=<img")+`&& !document.querySelector("#members img")`)
	await(t, ctx, "no failed read, because a witness serves none", `!document.body.innerText.includes("no answer")`)
	inspect(t, ctx, "well")

	post(t, all[0].page()+"transfer?to=n1")
	all[1].Kill()
	launch.Await(t, "the witness is full", func() error {
		r, err := http.Post("http://"+all[0].web+"/visits/"+strings.Repeat("x", 30_000), "", nil)
		if err != nil {
			return err
		}
		defer r.Body.Close()
		if r.StatusCode != http.StatusInsufficientStorage {
			return errors.New(r.Status)
		}
		return nil
	})
	await(t, ctx, "the headline", summary("The group can't write: the log of the witness n3 has reached its limit"))
	inspect(t, ctx, "full")
}

// TestPageOfAHostWithAFullDisk adds a follower's problem to the answers of a Host that is well.
func TestPageOfAHostWithAFullDisk(t *testing.T) {
	_, _, ctx := openHost(t)
	do(t, ctx, script(`const realFetch = fetch;
		window.fetch = async (url, options) => {
			const response = await realFetch(url, options);
			if (!url.href.endsWith("/status")) return response;
			const status = await response.json();
			status.health.problems = [{member: status.id, kind: "disk-full", text: "the disk is full", groups: 2, examples: []}];
			return Response.json(status);
		};`))
	await(t, ctx, "the headline", summary("Writes may fail here")+"&&"+summary("disk-full in 2 groups"))
}

func TestDemotionOfAWitnessIsRefused(t *testing.T) {
	all := startServices(t, launch.Build(t, aGroup.dir), 3)
	all[2].Kill()
	all[2].start("--dir", t.TempDir(), "--witness")
	post(t, all[0].page()+"bootstrap")
	post(t, all[0].page()+"transfer?to=n1")
	ctx := visit(t, all[0].page())
	await(t, ctx, "a group that is well", summary("n1 leads. All members answer. 1 voter to spare"))

	confirm(t, ctx, "Demote n3")

	await(t, ctx, "the reason", says("#error", "The autopilot would undo the change (promote n3: the group has 2 voters and should have 3)")+
		"&&"+says("#error", "Nothing was changed"))
	await(t, ctx, "the same voters", "!"+says("#events", "learner"))
	do(t, ctx, chromedp.Click(chromedp.CSS("#add summary")), chromedp.SendKeys(chromedp.CSS("[name=id]"), "n4"))
	await(t, ctx, "typed text in the color of text",
		`getComputedStyle(document.querySelector("[name=id]")).color === getComputedStyle(document.body).color`)
	inspect(t, ctx, "refused")
}

func TestFollowerDemotesADeadVoter(t *testing.T) {
	all := startHello(t, launch.Build(t, aGroup.dir), 3)
	post(t, all[0].page()+"transfer?to=n1")
	ctx := visit(t, all[1].page())
	await(t, ctx, "the follower's page", summary("n1 leads."))
	all[2].Kill()
	await(t, ctx, "the dead voter", summary("n3 is down"))

	confirm(t, ctx, "Demote n3")

	await(t, ctx, "a learner", says("#events", "n3 (learner)"))
}

// TestPageOfAMemberThatRestarts uses a fixed status, because a real member may start between two requests of the page.
func TestPageOfAMemberThatRestarts(t *testing.T) {
	var status atomic.Value
	status.Store(`{"id": "b", "leader": "b", "role": "leader", "term": 1, "log": {}, "read_time": "1ms",
		"members": [{"id": "b", "role": "voter"}]}`)
	ctx := openRoutes(t, "/", map[string]func() string{"/status": func() string { return status.Load().(string) }})
	await(t, ctx, "the member", summary("b leads"))

	status.Store(`{"id": "b", "role": "learner", "log": {}, "members": [], "starting": true, "autopilot": "the member is starting",
		"health": {"problems": [{"member": "b", "kind": "no-leader", "text": "the member does not run yet"}]}}`)

	await(t, ctx, "the headline", texts("#summary", "b is starting.")+`&& !document.body.innerText.includes("not a member")`)
	inspect(t, ctx, "starting")
}
