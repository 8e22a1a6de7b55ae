package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/jraft-go/jraft/typed"
)

// webhook posts changes to a URL.
type webhook struct {
	url string
	// transport is nil, except in tests.
	transport http.RoundTripper
}

// post sends a batch of events to the webhook's URL. If it fails, the library retries with these events.
func (w webhook) post(ctx context.Context, group string, events []typed.Event[Item]) error {
	body, err := json.Marshal(map[string]any{"group": group, "events": events})
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, "POST", w.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	// Don't follow redirects. The client would follow with a GET that has no body, and a 200 for that GET would be
	// mistaken for a delivery.
	c := http.Client{Transport: w.transport, CheckRedirect: func(*http.Request, []*http.Request) error {
		return http.ErrUseLastResponse
	}}
	response, err := c.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the webhook has answered %s", response.Status)
	}
	return nil
}
