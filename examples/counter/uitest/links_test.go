package uitest

import (
	"errors"
	"fmt"
	"io"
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

// post repeats a request until it succeeds.
func post(t *testing.T, url string) {
	launch.Await(t, url+" succeeds", func() error {
		r, err := http.Post(url, "", nil)
		if err != nil {
			return err
		}
		defer r.Body.Close()
		if text, _ := io.ReadAll(r.Body); r.StatusCode != http.StatusOK {
			return errors.New(string(text))
		}
		return nil
	})
}
