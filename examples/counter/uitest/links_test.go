package uitest

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/jraft-go/jraft/internal/test/launch"
)

// TestLinksBetweenMembers goes from the page of a follower of examples/queue to that of its leader.
func TestLinksBetweenMembers(t *testing.T) {
	browser := findBrowser()
	if browser == "" {
		t.Skip("needs Chromium or Chrome")
	}
	queue, addrs, web := launch.Build(t, "../../queue"), launch.Addrs(t, 3), launch.Addrs(t, 3)
	for i, id := range []string{"n1", "n2", "n3"} {
		args := []string{"--id", id, "--dir", t.TempDir(), "--addr", addrs[i], "--http", web[i],
			"--seeds", strings.Join(addrs, ","), "--label", "zone=" + id}
		if id == "n3" {
			args = append(args, "--label", "admin-url=javascript:alert(1)")
		}
		cmd := exec.Command(queue, args...)
		if id == "n2" {
			cmd.Env = append(cmd.Environ(), "QUEUE_PASSWORD=secret")
		}
		launch.Start(t, id, cmd)
	}
	follower := "http://me:secret@" + web[1] + "/raft/"
	post(t, follower+"bootstrap")
	post(t, follower+"transfer?to=n1")

	ctx := open(t, browser, follower)
	await(t, ctx, "a link to the leader", says("#to-leader:not([hidden])", "leader, n1"))
	post(t, "http://"+web[1]+"/jobs?payload=x")
	await(t, ctx, "the member's calls", says("#usage", "command enqueue"))
	photograph(t, ctx, "follower.png", "light")
	if err := chromedp.Do(ctx, chromedp.Click(chromedp.CSS("#to-leader")),
		chromedp.WaitVisible(chromedp.CSS(`a.page[href="http://`+web[1]+`/raft/"]`))); err != nil {
		t.Fatal(err)
	}
	await(t, ctx, "the leader's verdict", summary("n1 leads. All members answer"))
	await(t, ctx, "the leader's own page", fmt.Sprintf(`location.host === %q`, web[0]))
	await(t, ctx, "the labels of n3", says("#members", "zone=n3"))
	await(t, ctx, "no link to this page, or to a script",
		`[...document.querySelectorAll("a:not([hidden])")].map(a => a.textContent).join() ===
			"Open the page of n2"`)
}

// follow clicks the visible link that has a text.
func follow(t *testing.T, ctx context.Context, text string) {
	t.Helper()
	await(t, ctx, "the link "+text, fmt.Sprintf(
		`(a => a && !a.click())([...document.links].find(a => a.checkVisibility() && a.textContent.includes(%q)))`, text))
}

// TestNoDeadEndsInACluster walks between the pages of a cluster, its processes and its groups.
func TestNoDeadEndsInACluster(t *testing.T) {
	all := startTenants(t, launch.Build(t, aCluster.dir), 4)
	// The password in the URL must not keep the page from changing that URL.
	root := all[0].page()
	onCluster, onGroup := says("#title", "Raft cluster"), says("#title", "Raft group bob.")
	// openBob searches for the group bob, and opens it.
	openBob := func(t *testing.T) context.Context {
		ctx := visit(t, root)
		await(t, ctx, "all groups", summary("4 groups on 4 processes, no problems"))
		do(t, ctx, chromedp.SendKeys(chromedp.CSS("[name=prefix]"), "bo"))
		await(t, ctx, "one match", texts("#matches", "1 group"))
		follow(t, ctx, "bob")
		await(t, ctx, "the group", onGroup)
		return ctx
	}

	t.Run("from a follower to the leader", func(t *testing.T) {
		ctx := openBob(t)
		follower := await(t, ctx, "a follower", `document.querySelector(".member.follower h3")?.firstChild.data`)
		do(t, ctx, chromedp.Navigate(root+"~"+follower+"/"+await(t, ctx, "the query", `location.search`)))
		follow(t, ctx, "Open the page of the leader")
		await(t, ctx, "the leader's verdict", onGroup+"&&"+summary("All members answer"))
	})
	t.Run("from a group to the cluster", func(t *testing.T) {
		ctx := openBob(t)
		inspect(t, ctx, "group")
		follow(t, ctx, "All groups")
		await(t, ctx, "the cluster", onCluster)
		follow(t, ctx, "directory leader")
		await(t, ctx, "the directory", summary("All members answer"))
		follow(t, ctx, "Groups of ")
		follow(t, ctx, "The whole cluster")
		await(t, ctx, "the cluster", onCluster)
	})
	t.Run("back to the search", func(t *testing.T) {
		ctx := openBob(t)
		do(t, ctx, script(`history.back()`))
		await(t, ctx, "the cluster", onCluster)
		do(t, ctx, chromedp.Reload()) // the browser may have kept the whole page
		await(t, ctx, "the search", `document.querySelector("[name=prefix]").value === "bo" &&`+texts("#matches", "1 group"))
	})
	t.Run("from a search on one process", func(t *testing.T) {
		ctx := visit(t, root+"~n2/")
		await(t, ctx, "the process", says("#title", "Raft groups of n2"))
		do(t, ctx, chromedp.SendKeys(chromedp.CSS("[name=prefix]"), "eve"))
		await(t, ctx, "a hint", `document.body.innerText.includes("other processes may have it")`)
		inspect(t, ctx, "search")
		follow(t, ctx, "Search the whole cluster")
		await(t, ctx, "the cluster's search", onCluster+`&& document.querySelector("[name=prefix]").value === "eve"`)
	})
	t.Run("a group by its name", func(t *testing.T) {
		ctx := visit(t, root+"?group=bob")
		await(t, ctx, "the group", onGroup)
		do(t, ctx, chromedp.Navigate(root+"?group=eve"))
		await(t, ctx, "an explanation", onCluster+"&&"+says("#nothing", "no such group"))
	})
	t.Run("a group whose process is gone", func(t *testing.T) {
		ctx := openBob(t)
		other := await(t, ctx, "a member on another process", `[...document.querySelectorAll(".member h3")]
			.map(h => h.firstChild.data).find(id => id !== "n1")`)
		do(t, ctx, chromedp.Navigate(root+"~"+other+"/"+await(t, ctx, "the query", `location.search`)))
		await(t, ctx, "its page", says("#usage", "On "+other))
		all[other[1]-'1'].Kill()
		do(t, ctx, chromedp.Reload())
		// The cluster forgets a dead process after some seconds.
		await(t, ctx, "a page", summary(other+" does not answer")+"||"+summary("has no process"))
		inspect(t, ctx, "gone")
		follow(t, ctx, "Look for this group")
		await(t, ctx, "the group on another process", onGroup)
	})
}

func TestPageOfADeletedGroup(t *testing.T) {
	first := startTenants(t, launch.Build(t, aCluster.dir), 3)[0]
	ctx := visit(t, first.page())
	follow(t, ctx, "bob")
	await(t, ctx, "the group", summary(" leads. "))

	send(t, http.MethodDelete, "http://"+first.web+"/tenants/bob")
	await(t, ctx, "the end of the group", summary("has no group")+"&&"+looksOld)
	inspect(t, ctx, "deleted")
	do(t, ctx, chromedp.Reload())
	await(t, ctx, "a page", summary("has no group"))
	follow(t, ctx, "Look for this group")
	await(t, ctx, "the cluster's answer", says("#nothing", "no such group"))
}

func TestNoDeadEndsOnAHost(t *testing.T) {
	page := startShards(t, launch.Build(t, aHost.dir), 3)[0].page()
	ctx := visit(t, page+"?group=eve")
	await(t, ctx, "a page", summary(`has no group "eve"`))
	follow(t, ctx, "All groups")
	await(t, ctx, "the Host", summary(aHost.well))
	do(t, ctx, chromedp.SendKeys(chromedp.CSS("[name=prefix]"), "eve"))
	await(t, ctx, "a hint", says("#nothing", "other processes may have it"))

	do(t, ctx, chromedp.Navigate(page+"?group=00-of-4"))
	await(t, ctx, "a group", summary(" leads. "))
	follower := await(t, ctx, "a follower", `document.querySelector(".member:not(.leader) h3")?.firstChild.data`)
	if follower != "n1" {
		follow(t, ctx, "Open the page of "+follower)
	}
	await(t, ctx, "the follower's page", says("#usage", "On "+follower))
	follow(t, ctx, "Open the page of the leader")
	await(t, ctx, "the leader's verdict", summary("All members answer"))
}
