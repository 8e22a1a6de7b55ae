package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// Call sends a request with arg as its JSON body, or without a body if arg is nil, and decodes the JSON response:
//
//	ticket, err := client.Call[Ticket](ctx, c, "POST", "/tickets", NewTicket{Title: "It is broken"})
//
// To ignore the response, let R be struct{}. The status 204 gives the zero value, and a status from 300 on a
// [*StatusError]. After an error a write may have been applied, unless the error is [ErrNotApplied]. A write also
// fails if a gateway's redirect has turned it into a GET.
//
// Retries and idempotency keys come from c's [Transport]. To set a header, such as a key of your own, use c directly.
func Call[R any](ctx context.Context, c *http.Client, method, url string, arg any) (R, error) {
	var result, zero R
	if err := callJSON(ctx, c, method, url, arg, &result); err != nil {
		return zero, err
	}
	return result, nil
}

func callJSON(ctx context.Context, c *http.Client, method, url string, arg, result any) error {
	r, err := newJSONRequest(ctx, method, url, arg)
	if err != nil {
		return &failure{cause: err, permanent: true}
	}
	response, err := c.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		return newStatusError(response)
	}
	if err := checkRedirects(response); err != nil {
		return err
	}
	text, err := io.ReadAll(response.Body)
	if _, ignored := result.(*struct{}); ignored || response.StatusCode == http.StatusNoContent {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(text, result)
	}
	if err != nil {
		// Use %v, because service.Reply would take a wrapped JSON error for a bad request that has changed nothing.
		return fmt.Errorf("client: %s %s has succeeded, but its response can't be decoded: %v", r.Method, r.URL.Path, err)
	}
	return nil
}

func newJSONRequest(ctx context.Context, method, url string, arg any) (_ *http.Request, err error) {
	var body []byte
	header := http.Header{"Accept": {"application/json"}}
	if arg != nil {
		if body, err = json.Marshal(arg); err != nil {
			return nil, err
		}
		header.Set("Content-Type", "application/json")
	}
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header = header
	return r, nil
}

// StatusError is the error of [Call] for a response that reports a failure. It matches [ErrNotApplied] if the service
// says that the request has changed nothing.
type StatusError struct {
	// Status is the HTTP status, such as 404.
	Status int
	// Text is the field "error" of the body, or else the beginning of the body.
	Text string
	// Changed is "no", "yes" or "maybe", and Next says what to do. Both are empty for the service's own errors, and for a proxy's.
	Changed, Next string
}

func newStatusError(response *http.Response) *StatusError {
	head, _ := io.ReadAll(io.LimitReader(response.Body, smallBody)) // after a read error, the status still counts
	r := judge(response, head).refusal
	if r.Changed == "no" && response.Request != nil && initialDoubt(response.Request) == doubtRedirect {
		r.Changed, r.Next = "maybe", string(doubtRedirect)
	}
	text := cmp.Or(r.Error, fmt.Sprintf("%.1000s", bytes.TrimSpace(head)), http.StatusText(response.StatusCode))
	return &StatusError{response.StatusCode, text, r.Changed, r.Next}
}

// Error implements error.
func (e *StatusError) Error() string {
	text := fmt.Sprintf("client: status %d: %s", e.Status, e.Text)
	if e.Next != "" {
		text += "; " + e.Next
	}
	return text
}

// Is makes the error match [ErrNotApplied] if the request has certainly changed nothing.
func (e *StatusError) Is(target error) bool { return target == ErrNotApplied && e.Changed == "no" }
