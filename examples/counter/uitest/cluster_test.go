package uitest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// markup is the name of a zone. The page must show it as it is.
const markup = "<b>east</b>"

// TestPageOfACluster watches a cluster through one process, while it loses another.
func TestPageOfACluster(t *testing.T) {
	browser := findBrowser()
	if browser == "" {
		t.Skip("needs Chromium or Chrome")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var starts sync.RWMutex // while it is locked no replica starts, so moves stay under way
	all, handler := startCluster(t, starts.RLocker())
	server := httptest.NewServer(http.StripPrefix("/raft", handler))
	t.Cleanup(server.Close)
	ctx := open(t, browser, server.URL+"/raft/")
	await(t, ctx, "all groups", summary("groups on 5 processes, no problems"))
	await(t, ctx, "a zone's name as text", says(".zone h3", markup))
	post(t, server.URL+"/raft/backup/done")
	await(t, ctx, "the backup", says("#usage", " ago"))
	for _, c := range all {
		for n := range c.Host().Groups() {
			if strings.Contains(string(n.Status().Group), string(name(1))) {
				_, err := n.Snapshot(ctx)
				must(err)
			}
		}
	}
	await(t, ctx, "the size of a snapshot", says("#rows tr:nth-child(2) td:nth-child(5)", "B"))

	must(chromedp.Do(ctx, chromedp.Click(chromedp.CSS("#next[aria-disabled=false]"))))
	await(t, ctx, "the second page", says("#rows a", "shard-0025"))
	must(chromedp.Do(ctx, chromedp.Click(chromedp.CSS("#rows a"))))
	await(t, ctx, "a group", says("#title", "Raft group shard-0025"))
	do(t, ctx, script(`history.back()`))
	await(t, ctx, "the cluster", says("#title", "Raft cluster"))
	do(t, ctx, chromedp.Reload()) // the browser may have kept the whole page
	await(t, ctx, "the second page again", says("#rows a", "shard-0025"))
	must(chromedp.Do(ctx, chromedp.SendKeys(chromedp.CSS("[name=prefix]"), "shard-001")))
	await(t, ctx, "the filter", says("#matches", "10 groups")+"&&"+says("#rows a", "shard-0010"))

	starts.Lock()
	defer starts.Unlock()
	must(all[2].Stop(t.Context()))
	await(t, ctx, "the lost process", summary("n3 is down")+"&&"+says(".member.down", "n3"))
	await(t, ctx, "the repair", says("#moves", "from n3"))
	photograph(t, ctx, "cluster.png", "light")
	must(chromedp.Do(ctx, chromedp.EmulateViewport(390, 800)))
	await(t, ctx, "a page that fits on a phone", `document.documentElement.scrollWidth <= 390`)

	response, err := server.Client().PostForm(server.URL+"/raft/cluster/pause", nil)
	must(err)
	must(response.Body.Close())
	await(t, ctx, "the pause", says("#repair", "Paused"))

	must(chromedp.Do(ctx, chromedp.Click(chromedp.CSS(`#zones a[href$="~n2/"]`)),
		chromedp.WaitVisible(chromedp.CSS("#map"))))
	await(t, ctx, "the page of another process", says("#title", "Raft groups of n2"))
	must(chromedp.Do(ctx, chromedp.Click(chromedp.CSS("#rows a")),
		chromedp.WaitVisible(chromedp.CSS("#all"))))
	await(t, ctx, "one of its groups", says("#title", "Raft group "))
}

// startCluster starts five processes with the groups, and returns the handler of the first.
func startCluster(t *testing.T, starts sync.Locker) (all []*cluster.Cluster, first http.Handler) {
	network, app := transport.NewNetwork(1), typed.New[struct{ Count int }]()
	everybody := admin.WithAuthorize(func(*http.Request) error { return nil })
	for i, zone := range []string{markup, "north", "west", markup, "north"} {
		id := fmt.Sprint("n", i+1)
		c, err := cluster.Start(t.Context(), node.HostOptions{
			ID: raft.PeerID(id), Cluster: "shop", Dir: t.TempDir(),
			Transport: network.Transport(id + ":7000"), Logger: slog.New(slog.DiscardHandler),
		}, app, cluster.Options{
			Seeds: []string{"n1:7000", "n2:7000", "n3:7000"}, Admit: autopilot.AdmitAll, Zone: zone,
			DeadAfter: 5 * time.Second,
			Configure: func(string, *node.Options) {
				starts.Lock()
				defer starts.Unlock()
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Stop(context.Background()) })
		if h := admin.ClusterHandler(c, everybody); i == 0 {
			first = h
		}
		all = append(all, c)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	for h := (cluster.Health{}); h.Processes["up"] < len(all) && ctx.Err() == nil; {
		time.Sleep(100 * time.Millisecond)
		h, _ = all[0].Health(ctx)
	}
	const creators = 20
	errs := make([]error, creators)
	var created sync.WaitGroup
	for c := range creators {
		created.Go(func() {
			for i := c; i < *groups && errs[c] == nil; i += creators {
				errs[c] = all[0].Create(ctx, string(name(i)))
			}
		})
	}
	created.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	return all, first
}
