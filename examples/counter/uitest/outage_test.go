package uitest

import (
	"context"
	"fmt"
	"os/exec"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/jraft-go/jraft/internal/test/launch"
)

// looksOld is true when the page's data is pale, and no card says that its member or process is well.
const looksOld = `(e => e && getComputedStyle(e).opacity < 1)(document.querySelector("#members, #groups")) &&
	!document.querySelector(".member:not(.down, .unknown)") && document.querySelector("#failure").checkVisibility()`

// leaderBars is how many separate bars the first row of the chart has in the leader's color.
const leaderBars = `(c => {
	const row = c.getContext("2d").getImageData(0, 6, c.width, 1).data;
	const leads = x => row[4 * x + 3] > 128 && row[4 * x + 2] - row[4 * x] > 100;
	return Array.from({length: c.width}, (_, x) => leads(x) && !leads(x - 1)).filter(Boolean).length;
})(document.querySelector("#roles"))`

// noTransportError is true when no error of a transport or a proxy is in view.
const noTransportError = `!/dial tcp|rpc error|connection refused|<html|Unexpected token/i.test(document.body.innerText)`

func awaitNoAnswer(t *testing.T, ctx context.Context, id string) {
	t.Helper()
	await(t, ctx, "a headline that says since when", summary(id+" does not answer. The last status is from "))
	await(t, ctx, "the tab's title", fmt.Sprintf(`document.title.startsWith("%s does not answer")`, id))
	await(t, ctx, "old data", looksOld+"&&"+noTransportError)
}

// TestPageOfAProcessThatDoesNotAnswer takes the process of each kind of page away, and brings it back.
func TestPageOfAProcessThatDoesNotAnswer(t *testing.T) {
	outages := []struct {
		name       string
		proxied    bool
		begin, end func(*process)
	}{
		{"killed", false, func(p *process) { p.Kill() }, func(p *process) { p.start() }},
		{"paused", false, func(p *process) { p.Freeze() }, func(p *process) { p.Thaw() }},
		{"killed behind nginx", true, func(p *process) { p.Kill() }, func(p *process) { p.start() }},
	}
	for _, d := range []deployment{aGroup, aHost, aCluster} {
		program, size := launch.Build(t, d.dir), 3
		if d.name == aGroup.name {
			size = 1 // so that n1 leads before and after the outage
		}
		for _, outage := range outages {
			t.Run(d.name+"/"+outage.name, func(t *testing.T) {
				n1 := d.start(t, program, size)[0]
				page := n1.page()
				if outage.proxied {
					page = proxy(t, n1)
				}
				ctx := visit(t, page)
				await(t, ctx, "a page that is well", summary(d.well))
				if size == 1 {
					await(t, ctx, "a bar", leaderBars+"=== 1")
				}

				outage.begin(n1)
				awaitNoAnswer(t, ctx, "n1")
				inspect(t, ctx, "old")

				outage.end(n1)
				await(t, ctx, "current data", summary(d.well)+`&& !document.title.includes("does not answer") &&
					!document.querySelector(".stale, #failure:not([hidden])")`)
				if size == 1 {
					await(t, ctx, "a gap in the chart", leaderBars+">= 2")
					await(t, ctx, "the gap in the events", says("#events", "n1 does not answer")+"&&"+says("#events", "had no status for"))
					inspect(t, ctx, "back")
				}
			})
		}
	}
}

// proxy returns the URL of a process's page behind nginx, which answers with HTML while the process is down.
func proxy(t *testing.T, p *process) string {
	if _, err := exec.LookPath("nginx"); err != nil {
		t.Skip("needs nginx")
	}
	return pageAt(startNginx(t, p.web))
}

// TestAnActionDoesNotHideAnOutage confirms a change after the process has gone.
func TestAnActionDoesNotHideAnOutage(t *testing.T) {
	program := launch.Build(t, aGroup.dir)
	confirmAfter := func(t *testing.T, page string, outage func()) context.Context {
		ctx := visit(t, page)
		press(t, ctx, "Demote n2")
		outage()
		await(t, ctx, "the banner", `document.querySelector("#failure").checkVisibility()`)
		do(t, ctx, chromedp.Click(chromedp.CSS("#yes")))
		return ctx
	}
	t.Run("paused", func(t *testing.T) {
		n1 := startHello(t, program, 3)[0]
		ctx := confirmAfter(t, n1.page(), n1.Freeze)
		await(t, ctx, "the banner beside the busy button",
			`document.querySelector("[aria-busy=true]") && document.querySelector("#failure").checkVisibility()`)
		awaitNoAnswer(t, ctx, "n1")
		await(t, ctx, "no further action", `!document.querySelector("main button:not([hidden], [aria-disabled=true])")`)
	})
	t.Run("killed behind nginx", func(t *testing.T) {
		n1 := startHello(t, program, 3)[0]
		ctx := confirmAfter(t, proxy(t, n1), n1.Kill)
		await(t, ctx, "the outcome", `document.body.innerText.includes("The change may have been made")`)
		awaitNoAnswer(t, ctx, "n1")
		inspect(t, ctx, "error")
	})
}

const lostQuorum = "1 of 3 voters runs, and 2 are needed"

// TestLostQuorumOnAMembersPage watches n2, while n1 and then n3 go away.
func TestLostQuorumOnAMembersPage(t *testing.T) {
	program := launch.Build(t, aGroup.dir)
	for _, leader := range []string{"n1", "n2"} {
		for name, end := range map[string]func(*launch.Process){"killed": (*launch.Process).Kill, "paused": (*launch.Process).Freeze} {
			t.Run(leader+" leads/"+name, func(t *testing.T) {
				all := startHello(t, program, 3)
				post(t, all[1].page()+"transfer?to="+leader)
				ctx := visit(t, all[1].page())
				await(t, ctx, "a leader", summary(" leads. "))
				inspect(t, ctx, "well")

				end(all[0].Process)
				await(t, ctx, "a leader without n1", summary(" leads. ")+`&& document.querySelector(".member").matches(".down, .unknown")`)
				do(t, ctx, script(`document.querySelector("#events").replaceChildren()`))
				end(all[2].Process)
				await(t, ctx, "both members down", `document.querySelectorAll(".member.down").length === 2 &&`+
					says("#events", "n3: no answer")+"&&"+says(".member:nth-child(2) .problems", "voters are up"))
				await(t, ctx, "the headline", summary("The group can't write: "+lostQuorum)+`&& document.title.startsWith("can't write")`)
				await(t, ctx, "no return, and no raw error", "!"+says("#events", "is back")+"&&"+noTransportError)
				inspect(t, ctx, "lost")

				all[2].Kill()
				all[2].start()
				await(t, ctx, "the quorum", summary("The group can write")+"&& !"+says("#events", "n1 is back"))
			})
		}
	}
}

func TestLostQuorumOfManyGroups(t *testing.T) {
	for _, d := range []deployment{aHost, aCluster} {
		t.Run(d.name, func(t *testing.T) {
			all := d.start(t, launch.Build(t, d.dir), 3)
			ctx := visit(t, all[0].page())
			await(t, ctx, "a page that is well", summary(d.well))

			do(t, ctx, script(`var looksWell = false;
				new MutationObserver(() => {
					const table = document.querySelector("#table");
					looksWell ||= document.querySelector("#summary").textContent.startsWith("4 of 4 groups can't") &&
						table.innerText.includes("ok") && getComputedStyle(table).opacity === "1";
				}).observe(document.body, {subtree: true, childList: true})`))
			all[1].Kill()
			all[2].Kill()
			await(t, ctx, "the headline", `document.querySelector("#summary").textContent.startsWith("4 of 4 groups can't write") &&
				document.title.startsWith("can't write")`)
			await(t, ctx, "the count of voters", summary(lostQuorum)+"&&"+noTransportError)
			await(t, ctx, "a table that never contradicts the headline", says("#rows", "unavailable")+"&& !looksWell")
			inspect(t, ctx, "lost")
			do(t, ctx, chromedp.Click(chromedp.CSS("#rows a")))
			await(t, ctx, "the page of a group", summary("The group can't write: "+lostQuorum))
		})
	}
}

func TestHeadlineOfAHostNamesADeadProcess(t *testing.T) {
	t.Setenv("SHARDS_PASSWORD", "secret")
	all := startShards(t, launch.Build(t, aHost.dir), 3)
	post(t, all[0].page()+"transfer?group=00-of-4&to=n1") // only a leader knows about the other members
	ctx := visit(t, all[0].page())
	await(t, ctx, "a page that is well", summary(aHost.well))

	all[1].Kill()

	await(t, ctx, "the process", summary("n2 is down"))
}

// TestSleepingGroupMissesItsMembers pauses processes, which closes no connection.
func TestSleepingGroupMissesItsMembers(t *testing.T) {
	all := startTenants(t, launch.Build(t, aCluster.dir), 3)
	ctx := visit(t, all[0].page())
	follow(t, ctx, "bob")
	await(t, ctx, "the group", says("#title", "Raft group bob."))
	query := await(t, ctx, "its ID", `location.search`)
	post(t, all[0].page()+"cluster/pause")
	post(t, all[0].page()+"transfer"+query+"&to=n1")
	do(t, ctx, chromedp.Navigate(all[0].page()+query))
	await(t, ctx, "a sleeping leader", summary("n1 leads. All members answer")+"&&"+says("#title", "sleeping"))

	all[1].Freeze()
	await(t, ctx, "the first loss", summary("n2 is down"))
	all[2].Freeze()
	await(t, ctx, "the second loss", summary("The group can't write: "+lostQuorum))
}

func TestADeadProcessLeavesATrace(t *testing.T) {
	all := startTenants(t, launch.Build(t, aCluster.dir), 4)
	ctx := visit(t, all[0].page())
	await(t, ctx, "replicas on n2", summary("4 groups on 4 processes, no problems")+
		`&& /n2\s+up\s+[2-4] replicas/.test(document.querySelector("#zones").innerText)`)

	all[1].Kill()
	await(t, ctx, "the repair", summary("on 3 processes, no problems"))
	trace := summary("n2 has died, and was replaced") + "&&" + says(".member.gone", "replicas were rebuilt")
	await(t, ctx, "the trace", trace)
	inspect(t, ctx, "gone")
	do(t, ctx, chromedp.Reload())
	await(t, ctx, "the trace after a reload", trace)
	follow(t, ctx, "bob")
	await(t, ctx, "a group", says("#title", "Raft group bob."))
	follow(t, ctx, "All groups")
	await(t, ctx, "the trace after the visit of a group", trace)
	press(t, ctx, "Dismiss n2")
	await(t, ctx, "no trace", `!document.body.innerText.includes("n2")`)
}
