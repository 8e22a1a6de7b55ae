package uitest

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/fetch"
	"github.com/chromedp/chromedp"

	"github.com/jraft-go/jraft/internal/test/launch"
)

// TestLogInAtTheBrowsersPrompt mistypes the password once. The browser must then ask no more, for any file, status or change.
func TestLogInAtTheBrowsersPrompt(t *testing.T) {
	n1 := startHello(t, launch.Build(t, aGroup.dir), 3)[0]
	post(t, n1.page()+"transfer?to=n1")
	var answers sync.WaitGroup
	t.Cleanup(answers.Wait) // runs after the browser has ended
	ctx := visit(t, "about:blank")
	var prompts atomic.Int32
	// A listener must not call the browser itself. A call fails only if the browser has dropped that request.
	err := chromedp.Listen(ctx, func(event any) {
		switch e := event.(type) {
		case *fetch.EventRequestPaused:
			answers.Go(func() {
				_, _ = chromedp.Call(ctx, fetch.ContinueRequest, fetch.ContinueRequestParams{RequestID: e.RequestID})
			})
		case *fetch.EventAuthRequired:
			typed := &fetch.AuthChallengeResponse{
				Response: fetch.AuthChallengeResponseResponseProvideCredentials, Username: "me", Password: "secret",
			}
			if prompts.Add(1) == 1 {
				typed.Password = "secert"
			}
			answers.Go(func() {
				_, _ = chromedp.Call(ctx, fetch.ContinueWithAuth,
					fetch.ContinueWithAuthParams{RequestID: e.RequestID, AuthChallengeResponse: typed})
			})
		}
	})
	if err == nil {
		_, err = chromedp.Call(ctx, fetch.Enable, fetch.EnableParams{HandleAuthRequests: new(true)})
	}
	if err != nil {
		t.Fatal(err)
	}

	do(t, ctx, chromedp.Navigate("http://"+n1.web+"/raft/"))
	await(t, ctx, "the status", summary("All members answer"))
	press(t, ctx, "Make leader n2")
	await(t, ctx, "the change", summary("n2 leads"))

	if got := prompts.Load(); got != 2 {
		t.Errorf("the browser has asked for the password %d times, want 2", got)
	}
}
