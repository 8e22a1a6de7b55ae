package uitest

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

var groups = flag.Int("groups", 60, "how many groups the pages of a Host and a cluster show")

// TestPageOfAHost finds the one broken group among many, and operates another one.
func TestPageOfAHost(t *testing.T) {
	host, _, ctx := openHost(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	broken := name(*groups * 2 / 3)
	n, _ := host.Group(broken)
	go func() { _, _ = put.Do(ctx, n, "") }() // stops the members
	await(t, ctx, "the broken group", summary(fmt.Sprintf("1 of %d groups can't write here", *groups)))
	await(t, ctx, "a link to it", says("#events a", string(broken)))
	await(t, ctx, "its square", says("#legend", "1 unavailable"))

	must(chromedp.Do(ctx, chromedp.Click(chromedp.CSS("#next[aria-disabled=false]"))))
	await(t, ctx, "the second page", says("#rows a", "shard-0025"))
	must(chromedp.Do(ctx, chromedp.SendKeys(chromedp.CSS("[name=prefix]"), "shard-001")))
	await(t, ctx, "the filter", says("#matches", "10 groups")+"&&"+says("#rows a", "shard-0010"))
	must(chromedp.Do(ctx, chromedp.EmulateViewport(390, 800)))
	await(t, ctx, "a page that fits on a phone", `document.documentElement.scrollWidth <= 390`)

	corner, err := chromedp.Run(ctx, chromedp.Evaluate[[]float64](`scrollTo(0, 0);
		(r => [r.x + 1, r.y + 1])(document.querySelector("#map").getBoundingClientRect())`))
	must(err)
	must(chromedp.Do(ctx, chromedp.MouseClickXY(corner[0], corner[1]),
		chromedp.WaitVisible(chromedp.CSS("#all"))))
	await(t, ctx, "the first group, undisturbed", says("#title", "Raft group .., sleeping"))
	other := await(t, ctx, "a follower",
		`document.querySelector(".member:not(.leader) h3")?.firstChild.data`)
	press(t, ctx, "Make leader "+other)
	await(t, ctx, other+" to lead", summary(other+" leads"))
}

// openHost opens the page of a Host, and waits until all its groups work.
func openHost(t *testing.T) (*node.Host, string, context.Context) {
	browser := findBrowser()
	if browser == "" {
		t.Skip("needs Chromium or Chrome")
	}
	host := startHosts(t)
	everybody := admin.WithAuthorize(func(*http.Request) error { return nil })
	server := httptest.NewServer(
		http.StripPrefix("/raft", admin.HostHandler(host, everybody)))
	t.Cleanup(server.Close)
	ctx := open(t, browser, server.URL+"/raft/")
	await(t, ctx, "all groups", summary("groups, no problems"))
	return host, server.URL + "/raft/", ctx
}

type shard struct{ Items []string }

var (
	shards = typed.New[shard](typed.NoRollback())
	put    = typed.Command(shards, "put", func(s *shard, _ raft.Entry, item string) (int, error) {
		if item == "" {
			panic("no item")
		}
		s.Items = append(s.Items, item)
		return len(s.Items), nil
	})
)

func name(i int) raft.GroupID {
	if i == 0 {
		return ".." // a browser would resolve it in a path
	}
	return raft.GroupID(fmt.Sprintf("shard-%04d", i))
}

// startHosts starts the groups on three Hosts, and returns the last one.
func startHosts(t *testing.T) (last *node.Host) {
	network := transport.NewNetwork(1)
	peers := []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
	for _, p := range peers {
		h, err := node.NewHost(node.HostOptions{ID: p.ID, Dir: t.TempDir(),
			Transport: network.Transport(p.Addr), Logger: slog.New(slog.DiscardHandler)})
		for i := 0; err == nil && i < *groups; i++ {
			_, err = h.Start(node.Options{
				Group: name(i), Peers: peers, Bootstrap: node.BootstrapIfEmpty, StateMachine: shards.NewMachine(),
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = h.Stop(context.Background()) })
		last = h
	}
	return last
}

// says is true when the first element that a selector finds has the text.
func says(selector, text string) string {
	return fmt.Sprintf(`document.querySelector(%q)?.textContent.includes(%q)`, selector, text)
}

func TestNeighborsOnTheMapStayApart(t *testing.T) {
	ctx := openRoutes(t, "/host.html", map[string]func() string{
		"/status": func() string {
			return `{"id": "n1", "groups": {"leading": 0}, "health": {"groups": {"ok": 0, "degraded": 3, "unconfirmed": 1}}}`
		},
		"/links": func() string { return "{}" },
		"/groups": func() string {
			return `{"total": 4, "groups": [{"group": "a", "state": "degraded"}, {"group": "b", "state": "degraded"},
				{"group": "c", "state": "degraded"}, {"group": "d", "state": "unconfirmed"}]}`
		},
	})
	await(t, ctx, "four squares", `(c => {
		const row = c.getContext("2d").getImageData(0, 10, c.width, 1).data, painted = x => row[4 * x + 3] > 0;
		return Array.from({length: c.width}, (_, x) => painted(x) && !painted(x - 1)).filter(Boolean).length === 4;
	})(document.querySelector("#map"))`)
	await(t, ctx, "an unconfirmed group that does not look well", says("#legend", "1 not seen to work yet"))
	inspect(t, ctx, "map")
}
