package client

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// outcome is what has come of one attempt: a response or an error.
type outcome struct {
	response *http.Response
	refusal  refusal
	err      error

	// retryable is true if another attempt may succeed. It does not say whether a retry is safe.
	retryable bool
	// unapplied says that this attempt has certainly changed nothing.
	unapplied bool
	// afterDoubt says that an earlier attempt may have been applied.
	afterDoubt bool
	// permanent says that another attempt on the same member would fail in the same way.
	permanent bool
	// silent says that the attempt has run out of time while it was waiting for the member.
	silent     bool
	retryAfter time.Duration
}

// refusal is the body of a failure, as service.Reply writes it. It is empty for any other body, such as a proxy's.
type refusal struct {
	Error   string `json:"error"`
	Changed string `json:"changed"`
	Next    string `json:"next"`
}

// attemptUnapplied is a phrase that the client looks for in the service's error responses. It means that this attempt
// was not applied, although an earlier attempt with the same idempotency key may have been.
const attemptUnapplied = "this attempt has changed nothing"

// finalHeader marks an error as the program's own, even if gateways use its status too.
const finalHeader = "Raft-Final"

// routeHeader marks a failure that one of the program's routes has written, and not a gateway.
const routeHeader = "Raft-Route"

// isOwnRefusal reports whether the program has refused the request. A route also passes on the failures of its group,
// but those say whether they have changed anything.
func (o *outcome) isOwnRefusal() bool {
	h := o.response.Header
	return h.Get(finalHeader) != "" || (h.Get(routeHeader) != "" && o.refusal.Error != "" && o.refusal.Changed == "")
}

// mayHaveApplied reports whether the server says that the route may have applied a command. That overrides the body,
// because a route that writes the body itself knows only of its last call.
func (o *outcome) mayHaveApplied() bool {
	return o.response != nil && o.response.StatusCode >= http.StatusBadRequest && o.response.Header.Get(appliedHeader) != ""
}

// judge classifies an HTTP response: whether a retry may succeed, and whether the attempt certainly had no effect. head
// contains the first bytes of the response's body.
func judge(response *http.Response, head []byte) outcome {
	o := outcome{response: response}
	if response.StatusCode < http.StatusBadRequest {
		return o
	}
	if json.Unmarshal(head, &o.refusal) != nil {
		o.refusal = refusal{}
	}
	if o.isOwnRefusal() {
		// A retry would get the error that is stored under the idempotency key, or repeat the route's side effects.
		return o
	}
	o.retryAfter = parseRetryAfter(response.Header)
	switch response.StatusCode {
	case http.StatusServiceUnavailable:
		// A 503 may come from a proxy whose backend applied the write and then died. So only the response body can
		// prove that the write was not applied.
		o.retryable, o.unapplied = true, o.refusal.Changed == "no" || strings.Contains(o.refusal.Next, attemptUnapplied)
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		o.retryable = true
	case http.StatusTooManyRequests: // from a proxy that limits the rate
		o.retryable = response.Header.Get("Retry-After") != ""
	}
	return o
}

// parseRetryAfter returns the delay that the Retry-After header asks for, or 0 if the header is missing or invalid.
func parseRetryAfter(h http.Header) time.Duration {
	const longest = 365 * 24 * time.Hour
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 64); err == nil {
		return time.Duration(min(seconds, uint64(longest/time.Second))) * time.Second
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(h.Get("Date")) // the sender's clock may differ from this machine's
	if err != nil {
		now = time.Now()
	}
	return min(max(at.Sub(now), 0), longest)
}

// discard closes the body of a response that won't be returned to the caller.
func (o *outcome) discard() {
	if o.response != nil {
		_ = o.response.Body.Close()
	}
}

func (o *outcome) describe() string {
	if o.err != nil {
		return o.err.Error()
	}
	text := fmt.Sprintf("%s answered %d", o.response.Request.URL.Host, o.response.StatusCode)
	if o.refusal.Error != "" {
		text += fmt.Sprintf(" (%.1000s)", o.refusal.Error)
	}
	return text
}
