// Package uitest uses the pages of a group, a Host and a cluster in a real browser. It is a
// module of its own, so that nobody else gets its dependencies.
package uitest

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/jraft-go/jraft/internal/test/launch"
)

var pictures = flag.String("pictures", "", "write the pictures of the tests that run to this `directory`")

// TestKillTheLeader kills the leader by a click. Another member must lead, and no acknowledged
// increment may be lost.
func TestKillTheLeader(t *testing.T) {
	browser := findBrowser()
	if browser == "" {
		t.Skip("needs Chromium or Chrome")
	}
	ctx := open(t, browser, startCounter(t))
	first := await(t, ctx, "a leader", `document.querySelector(".member.leader h3")?.firstChild.data`)
	await(t, ctx, "increments", enough(500))

	if err := chromedp.Do(ctx, chromedp.Click(button("Kill -9 "+first))); err != nil {
		t.Fatal(err)
	}
	second := await(t, ctx, "the next leader", fmt.Sprintf(
		`[...document.querySelectorAll(".member.leader h3")].map(h => h.firstChild.data)
			.find(id => id !== %q)`, first))
	await(t, ctx, "the event", fmt.Sprintf(
		`document.querySelector("#events").textContent.includes("%s leads in term")`, second))
	await(t, ctx, "increments without "+first, enough(1000))

	press(t, ctx, "Restart "+first)
	await(t, ctx, "all members", summary("All members answer"))
	press(t, ctx, "Make leader "+first)
	await(t, ctx, first+" to lead again", summary(first+" leads"))
	await(t, ctx, "increments with all members", enough(1500))
	press(t, ctx, "Kill -9 "+first)
	await(t, ctx, "the group to keep working", summary(first+" is down. No voter to spare")+"&&"+summary("The group can write"))
	await(t, ctx, "increments without "+first, enough(2000))
	await(t, ctx, "no raw error", says(".member.down summary", "Unreachable")+`&& !document.body.innerText.includes("dial tcp")`)
	await(t, ctx, "a correct counter", `document.querySelector("#check").className === "" &&
		document.querySelector("#lost").textContent + document.querySelector("#twice").textContent === "00"`)

	photograph(t, ctx, "page-light.png", "light")
	photograph(t, ctx, "page-dark.png", "dark")
	if err := chromedp.Do(ctx, chromedp.EmulateViewport(390, 800)); err != nil {
		t.Fatal(err)
	}
	await(t, ctx, "a page that fits on a phone", `document.documentElement.scrollWidth <= 390`)
}

// summary is true when the first line of the page says that.
func summary(text string) string {
	return fmt.Sprintf(`document.querySelector("#summary").textContent.includes(%q)`, text)
}

// enough is true when n increments were acknowledged. Pictures show more of them.
func enough(n int) string {
	if *pictures != "" {
		n *= 4
	}
	return fmt.Sprintf(
		`Number(document.querySelector("#acknowledged").textContent.replaceAll(",", "")) >= %d`, n)
}

func findBrowser() string {
	for _, name := range []string{
		"chromium", "chromium-browser", "google-chrome", "google-chrome-stable", "chrome",
	} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// startCounter runs the example, and returns the address of its page.
func startCounter(t *testing.T) string {
	ui := launch.Start(t, "counter", exec.Command(launch.Build(t, ".."), "--ui"))
	t.Cleanup(func() {
		if ui.Signal(os.Interrupt) == nil { // not every system has it
			_ = ui.Wait()
		}
	})
	return ui.AwaitLog(`Open (\S+)\n`)[1]
}

// open opens the page. An error in its script, or something that it may not load, fails the test. It may fail
// to load the URLs that contain one of the strings in unreliable.
func open(t *testing.T, browser, url string, unreliable ...string) context.Context {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(browser),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // it does not start otherwise
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	err := chromedp.Listen(ctx, func(event any) {
		switch e := event.(type) {
		case *runtime.EventExceptionThrown:
			t.Errorf("the page has failed: %v", e.ExceptionDetails)
		case *log.EventEntryAdded:
			excused := slices.ContainsFunc(unreliable, func(part string) bool { return strings.Contains(e.Entry.URL, part) })
			if e.Entry.Level == log.EntryLevelError && !excused {
				t.Errorf("the browser says: %s %s", e.Entry.Text, e.Entry.URL)
			}
		}
	})
	if err == nil {
		err = chromedp.Do(ctx, chromedp.Navigate(url))
	}
	if err != nil {
		t.Fatal(err)
	}
	return ctx
}

// await waits until an expression is true in the page, and returns it as text. The wait outlasts a navigation.
func await(t *testing.T, ctx context.Context, what, expression string) string {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(launch.Patience); ; <-tick.C {
		value, err := chromedp.Run(ctx, chromedp.Evaluate[string](`String((`+expression+`) || "")`))
		if value != "" {
			return value
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			text, _ := chromedp.Run(ctx, chromedp.Evaluate[string](`document.title + "\n" + document.body.innerText`))
			t.Fatalf("waited for %s: %v\n%s", what, err, text)
		}
	}
}

// do runs actions in the browser.
func do(t *testing.T, ctx context.Context, actions ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	if err := chromedp.Do(ctx, actions...); err != nil {
		t.Fatal(err)
	}
}

// script is the action that runs JavaScript in the page.
func script(text string) chromedp.Action[chromedp.Void] {
	return chromedp.Evaluate[chromedp.Void](text)
}

// visit opens the page in a new browser. Its requests may fail, because the test breaks its server.
func visit(t *testing.T, url string) context.Context {
	browser := findBrowser()
	if browser == "" {
		t.Skip("needs Chromium or Chrome")
	}
	return open(t, browser, url, "http://")
}

// inspect requires the page to fit into a narrow window. With a directory for pictures, it photographs both sizes.
func inspect(t *testing.T, ctx context.Context, state string) {
	t.Helper()
	name := strings.ReplaceAll(t.Name(), "/", "-") + "-" + state
	do(t, ctx, chromedp.EmulateViewport(360, 700))
	await(t, ctx, "a page that fits on a phone", `document.documentElement.scrollWidth <= 360`)
	if *pictures != "" {
		do(t, ctx, chromedp.Sleep(500*time.Millisecond)) // until the page has drawn itself again
		savePicture(t, ctx, name+"-narrow.png", chromedp.CaptureScreenshot())
	}
	do(t, ctx, chromedp.EmulateViewport(1200, 800))
	photograph(t, ctx, name+".png", "light")
}

// button finds a button by its name for screen readers.
func button(name string) chromedp.CSS {
	return chromedp.CSS(fmt.Sprintf(`button[aria-label=%q]:enabled:not([aria-disabled=true], [aria-busy=true])`, name))
}

// press uses a button by the keyboard.
func press(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	if err := chromedp.Do(ctx, chromedp.SendKeys(button(name), "\r")); err != nil {
		t.Fatalf("press %s: %v", name, err)
	}
}

// photograph takes a picture of the page in light or dark colors, if there is a directory for it.
func photograph(t *testing.T, ctx context.Context, file, scheme string) {
	t.Helper()
	if *pictures == "" {
		return
	}
	colors := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
		{Name: "prefers-color-scheme", Value: scheme},
	}}
	_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, colors)
	if err == nil {
		err = chromedp.Do(ctx, chromedp.EmulateViewport(1200, 800),
			chromedp.MouseEvent("mouseMoved", 0, 0), // no button looks special
			chromedp.Evaluate[chromedp.Void](`document.activeElement.blur()`),
			chromedp.Sleep(500*time.Millisecond)) // until the page has drawn itself again
	}
	if err != nil {
		t.Fatal(err)
	}
	savePicture(t, ctx, file, chromedp.FullScreenshot(100))
}

func savePicture(t *testing.T, ctx context.Context, file string, take chromedp.Action[[]byte]) {
	t.Helper()
	picture, err := chromedp.Run(ctx, take)
	if err == nil {
		err = os.WriteFile(filepath.Join(*pictures, file), picture, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}
