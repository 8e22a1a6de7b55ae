package uitest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/jraft-go/jraft/admin"
)

// TestUsageOfAHost finds the calls, a group's size, the last backup and a stopped member on the page of a Host.
func TestUsageOfAHost(t *testing.T) {
	host, url, ctx := openHost(t)
	await(t, ctx, "no backup", says("#usage", "none reported"))
	post(t, url+"backup/done")
	for i := 1; i < 10; i++ {
		n, _ := host.Group(name(i))
		_, err := put.Do(ctx, n, strings.Repeat("x", 7000*i))
		if err == nil {
			_, err = n.Snapshot(ctx)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	go func() { // keeps some groups awake, for the picture
		for random := rand.New(rand.NewPCG(1, 1)); *pictures != "" && ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			if n, ok := host.Group(name(random.IntN(*groups))); ok {
				_, _ = put.Do(ctx, n, "x")
			}
		}
	}()
	stopped, _ := host.Group(name(*groups / 3))
	if err := stopped.Stop(ctx); err != nil {
		t.Fatal(err)
	}
	await(t, ctx, "the backup", says("#usage", " ago"))
	await(t, ctx, "the calls", says("#usage tbody", "command put"))
	if err := chromedp.Do(ctx, chromedp.SendKeys(chromedp.CSS("[name=prefix]"), "shard-000")); err != nil {
		t.Fatal(err)
	}
	await(t, ctx, "the filter", texts("#matches", "9 groups"))
	await(t, ctx, "the size of a snapshot", says("#rows td:nth-child(6)", "KiB"))
	await(t, ctx, "the stopped member", says("#events", string(name(*groups/3))))
	await(t, ctx, "its square", says("#legend", "1 not started")+`&& !document.querySelector(".old-lists")`)
	photograph(t, ctx, "host.png", "light")
}

// TestPageOfAMemberOnDisk also checks that a transport's error shows only on request.
func TestPageOfAMemberOnDisk(t *testing.T) {
	ctx := openStatus(t, `{"id": "n1", "leader": "n1", "role": "leader", "term": 1, "log": {"durable": 9, "committed": 9},
		"members": [{"id": "n1", "role": "voter"}, {"id": "n2", "role": "learner"}, {"id": "n3", "role": "learner"}],
		"health": {"leads": true, "can_commit": true, "spare": 0,
			"problems": [{"member": "n2", "kind": "unreachable", "text": "the leader can't reach it: rpc error"},
				{"member": "n3", "kind": "silent", "text": "does not answer. The error is: rpc error"}]},
		"store": {"bytes": 3145728, "cache_hits": 9, "cache_misses": 1}, "snapshot": {"index": 5, "bytes": 200},
		"earliest_state": "2027-01-04T11:00:00.123456789+01:00", "earliest_entry": "2027-01-01T10:00:00Z",
		"slowest_calls": [{"name": "<b>report</b>", "kind": "query", "calls": 1200, "mean_seconds": 0.25}]}`)
	await(t, ctx, "the member on disk", says(".member.leader", "3.0 MiB on disk"))
	await(t, ctx, "its data", texts("#usage dd", "3.0 MiB|90%|none reported|2027-01-04T10:00:01Z|2027-01-01T10:00:01Z"))
	await(t, ctx, "its calls", texts("#usage td", "query <b>report</b>|1,200|250 ms|5 min"))

	await(t, ctx, "a plain word", texts(".member .problems", "|Unreachable.|Does not answer.\n\nUnreachable."))
	if err := chromedp.Do(ctx, chromedp.Click(chromedp.CSS(".member summary")),
		chromedp.Evaluate[chromedp.Void](`performance.clearResourceTimings()`)); err != nil {
		t.Fatal(err)
	}
	await(t, ctx, "further updates", `performance.getEntriesByType("resource").length > 2`)
	await(t, ctx, "the error", `document.body.innerText.includes("rpc error")`)
}

// openStatus opens the page of a member whose status never changes.
func openStatus(t *testing.T, status string) context.Context {
	return openRoutes(t, "/", map[string]func() string{"/status": func() string { return status }})
}

// openRoutes opens a page whose requests are answered by functions.
func openRoutes(t *testing.T, page string, routes map[string]func() string) context.Context {
	browser := findBrowser()
	if browser == "" {
		t.Skip("needs Chromium or Chrome")
	}
	mux := http.NewServeMux()
	mux.Handle("/", admin.Page())
	for path, answer := range routes {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, answer()) })
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return open(t, browser, server.URL+page)
}

// texts is true when the visible texts of the elements that a selector finds, joined by "|", are as given.
func texts(selector, want string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].map(e => e.innerText.trim()).join("|") === %q`, selector, want)
}
