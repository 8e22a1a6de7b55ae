package uitest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
)

// openDemo opens the page of "counter --ui", and waits until all members work and n1 leads.
func openDemo(t *testing.T) context.Context {
	ctx := visit(t, startCounter(t))
	await(t, ctx, "all members", summary("All members answer"))
	do(t, ctx, script(`document.querySelector("[aria-label='Make leader n1']").click()`))
	await(t, ctx, "n1 to lead", summary("n1 leads. All members answer"))
	return ctx
}

// isOff is true when the page does not offer a button.
func isOff(name string) string {
	return fmt.Sprintf(`(b => !b || b.matches(":disabled, [aria-disabled=true]"))(document.querySelector('[aria-label=%q]'))`, name)
}

func TestDemoLosesItsQuorum(t *testing.T) {
	ctx := openDemo(t)
	do(t, ctx, script(`var wrong = [];
		new MutationObserver(() => {
			const headline = document.querySelector("#summary").textContent;
			const killed = [...document.querySelectorAll(".role")].filter(role => role.textContent === "killed").length;
			if (killed > 1 && !headline.startsWith("The group can't write")) wrong.push(headline);
		}).observe(document.body, {subtree: true, childList: true})`))
	press(t, ctx, "Kill -9 n2")
	press(t, ctx, "Kill -9 n3")
	await(t, ctx, "the headline", summary("The group can't write: "+lostQuorum+". n2 and n3 are down."))
	await(t, ctx, "the reason without raw errors", says(".member .problems", "voters are up")+"&&"+noTransportError)
	await(t, ctx, "no green box, and no other headline", `document.querySelector("#check.waiting") && wrong.length === 0`)
	inspect(t, ctx, "lost")
}

func TestDemoLosesAllMembers(t *testing.T) {
	ctx := openDemo(t)
	for _, id := range []string{"n1", "n2", "n3"} {
		press(t, ctx, "Kill -9 "+id)
	}
	await(t, ctx, "three dead members", texts(".role", "killed|killed|killed"))
	await(t, ctx, "the same members", isOff("Add n1")+`&& document.querySelector("#events").textContent.split("Members:").length === 2`)
	await(t, ctx, "the headline", summary("The group can't write: 0 of 3 voters run"))
	inspect(t, ctx, "dead")
	do(t, ctx, chromedp.Reload())
	await(t, ctx, "no guess at the members", summary("no member answers")+"&&"+isOff("Add n1")+"&& !"+says("#events", "Members:"))
}

func TestButtonsOfTheDemo(t *testing.T) {
	ctx := openDemo(t)
	t.Run("the focus stays", func(t *testing.T) {
		press(t, ctx, "Make leader n2")
		await(t, ctx, "n2 to lead", summary("n2 leads. All members answer"))
		await(t, ctx, "the focus", isOff("Make leader n2")+`&& document.activeElement.ariaLabel === "Make leader n2"`)
	})
	t.Run("a busy button does nothing", func(t *testing.T) {
		do(t, ctx, script(`document.querySelector("#new").click(); document.querySelector("#new").click()`))
		await(t, ctx, "one new member", says("#events", "Members: n1, n2, n3, n4")+`&& document.querySelectorAll(".member").length === 4`)
	})
	t.Run("a double click counts once", func(t *testing.T) {
		do(t, ctx, chromedp.Click(button("Pause n1")))
		await(t, ctx, "the opposite action", fmt.Sprintf(`document.querySelector(%q)`, button("Continue n1")))
		await(t, ctx, "no action", `(b => b.dispatchEvent(new MouseEvent("click", {detail: 2})) && b.ariaBusy !== "true")(
			document.querySelector("[aria-label='Continue n1']"))`)
		press(t, ctx, "Continue n1")
	})
}

func TestErrorOfAnActionIsInView(t *testing.T) {
	ctx := openDemo(t)
	do(t, ctx, chromedp.EmulateViewport(360, 700))
	press(t, ctx, "Kill -9 n1")
	press(t, ctx, "Kill -9 n2")
	await(t, ctx, "the lack of a leader", says("#members", "voters are up"))
	do(t, ctx, chromedp.ScrollIntoView(button("Make leader n3")))
	press(t, ctx, "Make leader n3")
	await(t, ctx, "an error in view", `scrollY > 300 && [...document.querySelectorAll("[role=alert]")].some(e =>
		e.innerText.includes("What to do") && e.getBoundingClientRect().top >= 0 && e.getBoundingClientRect().bottom <= innerHeight)`)
	inspect(t, ctx, "error")
	do(t, ctx, chromedp.Click(chromedp.CSS("#dismiss")))
	await(t, ctx, "the focus", `document.querySelector("#error").hidden && document.activeElement.ariaLabel === "Make leader n3"`)
}

// demoStatus is the status of a demo whose only member is n1. The process n2 is killed, and is no member.
const demoStatus = `{"reports": [{"id": "n1", "leader": "n1", "role": "leader", "term": %d, "log": {"durable": 9, "committed": 9},
		"members": [{"id": "n1", "addr": "a:1", "role": "voter", "state": "up"}], "health": {"leads": true, "can_commit": true, "spare": 0}}],
	"processes": [{"id": "n1", "state": "running"}, {"id": "n2", "addr": "b:1", "state": "killed"}],
	"load": {"acknowledged": %d, "lost": 0, "twice": 0, "per_second": 5, "median_ms": 1, "slowest_ms": 2, "pause_ms": 700, "totals": {}}}`

func TestGroupOfOneBesideADeadProcess(t *testing.T) {
	ctx := openStatus(t, fmt.Sprintf(demoStatus, 1, 1))
	await(t, ctx, "the members", texts(".role", "leader|killed"))
	t.Run("headline", func(t *testing.T) { await(t, ctx, "no word of n2", summary("All members answer")) })
	t.Run("buttons", func(t *testing.T) {
		await(t, ctx, "no change that must fail", isOff("Demote n1")+"&&"+isOff("Remove n1")+"&&"+isOff("Add n2"))
	})
}

func TestTwoElectionsShareAPause(t *testing.T) {
	var answers atomic.Int64
	ctx := openRoutes(t, "/", map[string]func() string{"/status": func() string {
		n := answers.Add(1)
		return fmt.Sprintf(demoStatus, min(1+(n+7)/10, 3), n) // the 3rd and the 13th answer have a new term
	}})
	// The page asks at most five times a second, and logs a pause a second after an election.
	await(t, ctx, "both elections", `document.querySelector("#acknowledged").textContent > 22`)
	await(t, ctx, "one pause", `document.querySelector("#events").textContent.split("For 700 ms").length === 2`)
}

// confirm presses a button, and agrees to its question.
func confirm(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	press(t, ctx, name)
	do(t, ctx, chromedp.Click(chromedp.CSS("dialog[open] #yes")))
}

func TestDemoPromotesItsFirstMember(t *testing.T) {
	ctx := openDemo(t)
	confirm(t, ctx, "Demote n1")
	await(t, ctx, "a learner", says("#events", "n1 (learner)"))

	press(t, ctx, "Promote n1")

	await(t, ctx, "three voters", summary("1 voter to spare")+`&& document.querySelector("#error").hidden`)
}

func TestDemoEndsANewMemberThatWasNotAdded(t *testing.T) {
	ctx := openDemo(t)
	press(t, ctx, "Kill -9 n1")
	press(t, ctx, "Kill -9 n2")
	await(t, ctx, "the lack of a leader", says("#members", "voters are up"))

	do(t, ctx, chromedp.Click(chromedp.CSS("#new")))

	await(t, ctx, "a refusal in plain words", says("#error", "Nothing was changed")+"&& !"+says("#error", "context"))
	await(t, ctx, "the same processes", `document.querySelectorAll(".member").length === 3`)
	inspect(t, ctx, "refused")
}

func TestButtonsStayInPlaceAfterAKill(t *testing.T) {
	ctx := openDemo(t)
	do(t, ctx, chromedp.EmulateViewport(1200, 800))
	const tops = `[...document.querySelectorAll(".buttons")].map(e => e.getBoundingClientRect().top).join()`
	await(t, ctx, "increments", says("#verdict", "exactly once"))
	before := await(t, ctx, "the buttons", tops)

	press(t, ctx, "Kill -9 n2")

	await(t, ctx, "the problem", says(".member.down .problems", "nreachable")+"&&"+says(".member.down .facts", "behind"))
	await(t, ctx, "the buttons at "+before, fmt.Sprintf("%s === %q", tops, before))
	inspect(t, ctx, "killed")
}
