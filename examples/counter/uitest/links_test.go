package uitest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/jraft-go/jraft/admin"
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
	t.Run("a transfer that the cluster may undo", func(t *testing.T) {
		ctx := openBob(t)
		follower := await(t, ctx, "a follower", `document.querySelector(".member.follower h3")?.firstChild.data`)
		press(t, ctx, "Make leader "+follower)
		await(t, ctx, "a warning", says("dialog[open]", "may move this one again"))
		do(t, ctx, chromedp.Click(chromedp.CSS("#yes")))
		await(t, ctx, "the transfer", says("#events", follower+" leads"))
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
	await(t, ctx, "a page with links", summary(`has no group "eve"`)+"&&"+texts("#others a", "n2|n3"))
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

// withLogin lets the browser open the pages of all processes, by visiting each once with the password.
func withLogin(t *testing.T, all []*process) context.Context {
	ctx := visit(t, "about:blank")
	for _, p := range all {
		do(t, ctx, chromedp.Navigate(p.page()))
	}
	return ctx
}

// isAt is true when the page comes from a process itself.
func isAt(p *process) string { return fmt.Sprintf("location.host === %q", p.web) }

func TestSearchOnAHostLeadsToOtherProcesses(t *testing.T) {
	all := startShards(t, launch.Build(t, aHost.dir), 4)
	ctx := visit(t, all[0].page())
	await(t, ctx, "the Host", summary(aHost.well))

	do(t, ctx, chromedp.SendKeys(chromedp.CSS("[name=prefix]"), "01-of-4"))
	await(t, ctx, "links", texts("#nothing a", "n2|n3|n4"))
	inspect(t, ctx, "search")
	do(t, ctx, chromedp.Click(chromedp.CSS("#nothing a")))

	await(t, ctx, "the group on n2", isAt(all[1])+"&&"+texts("#rows a", "01-of-4"))
}

// TestLinksOutliveThePagesServer kills the process that serves a page. For a group of a cluster, that process only relays.
func TestLinksOutliveThePagesServer(t *testing.T) {
	for _, c := range []struct {
		name string
		deployment
		// path leads to the page, and title is a part of the title of the same page on n2.
		path, title string
		// links finds links that must lead past the dead process.
		links string
	}{
		{"Host", aHost, "", "Raft groups of n2", "#rows a"},
		{"cluster", aCluster, "", "as n2 sees it", "#rows a, #zones a"},
		{"process of a cluster", aCluster, "~n3/", "Raft groups of n2", "#rows a, #to-cluster"},
		{"group of a cluster", aCluster, "?group=bob", "Raft group bob", "#all, a.page:not([hidden], [href*='~n1/'])"},
	} {
		t.Run(c.name, func(t *testing.T) {
			all := c.start(t, launch.Build(t, c.dir), 3)
			ctx := withLogin(t, all)
			do(t, ctx, chromedp.Navigate(all[0].page()+c.path))
			await(t, ctx, "the status and direct links", summary("can write")+"&&"+texts("#others a", "n2|n3"))
			linksAt := func(condition string) string {
				return fmt.Sprintf(`(all => all.length && all.every(a => a.host %s location.host))([...document.querySelectorAll(%q)])`,
					condition, c.links)
			}
			await(t, ctx, "links that work if the browser reaches only n1", linksAt("==="))
			inspect(t, ctx, "well")

			all[0].Kill()

			await(t, ctx, "links past n1", summary("does not answer")+"&&"+linksAt("!=="))
			inspect(t, ctx, "dead")
			do(t, ctx, chromedp.Click(chromedp.CSS("#others a")))
			await(t, ctx, "the page on n2", isAt(all[1])+"&&"+says("#title", c.title))
		})
	}
}

// TestWayOutAvoidsADeadProcess kills n2, and then pauses n1, which serves the page. That closes no connection.
func TestWayOutAvoidsADeadProcess(t *testing.T) {
	t.Setenv("SHARDS_PASSWORD", "secret")
	for _, c := range []struct {
		name string
		deployment
		path, transfer, links string
	}{
		{"Host", aHost, "", "transfer?to=n1&group=00-of-4", "#rows a, #events a"},
		{"group of a Host", aHost, "?group=00-of-4", "transfer?to=n1&group=00-of-4", "#all"},
		{"group of a cluster", aCluster, "~n1/directory/", "directory/transfer?to=n1", "#all"},
	} {
		t.Run(c.name, func(t *testing.T) {
			all := c.start(t, launch.Build(t, c.dir), 3)
			ctx := withLogin(t, all)
			do(t, ctx, chromedp.Navigate(all[0].page()+c.path))
			await(t, ctx, "the status and direct links", summary("can write")+"&&"+texts("#others a", "n2|n3"))
			all[1].Kill()
			post(t, all[0].page()+c.transfer) // only a leader knows about the other members
			await(t, ctx, "the dead process", summary("n2 is down"))

			all[0].Freeze()
			defer all[0].Thaw()

			await(t, ctx, "links to n3", fmt.Sprintf(`[...document.querySelectorAll(%q)].map(a => a.host === %q).reduce((a, b) => a && b)`,
				c.links, all[2].web))
		})
	}
}

func TestPageWithoutItsScriptSaysToReload(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/parts.js" {
			http.Error(w, "the proxy has lost the process", http.StatusBadGateway)
			return
		}
		admin.Page().ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	ctx := visit(t, "about:blank")
	for _, page := range []string{"/", "/host.html", "/cluster.html"} {
		do(t, ctx, chromedp.Navigate(server.URL+page))
		await(t, ctx, "a hint on "+page, summary("reload the page"))
	}
}
