package client

import (
	"net/http"
	"strings"
)

// doubt explains why a write may have been applied although its request has failed. The text is appended to the
// request's error message.
type doubt string

const (
	noDoubt       doubt = ""
	doubtAttempt  doubt = "the write may have been applied, so read the state before you repeat it with another key"
	doubtRedirect doubt = "the request follows the redirect of a write, which may have been applied, so read the state before you repeat that write"
	doubtOwnKey   doubt = "this call has changed nothing, but an earlier one with its idempotency key may have, so keep the key"
)

// initialDoubt returns why a write may already be applied before r is sent, or noDoubt. There are two possible reasons:
// an earlier write was redirected to r, or the caller may have used r's idempotency key before.
func initialDoubt(r *http.Request) doubt {
	for hop := r; hop.Response != nil; {
		// Walk back through the redirects, looking for a write. If a request was not recorded, assume that it was a
		// write.
		hop = hop.Response.Request
		if hop == nil || isWrite(hop) {
			return doubtRedirect
		}
	}
	if isWrite(r) && hasKey(r.Header) {
		return doubtOwnKey
	}
	return noDoubt
}

// hasKey reports whether h has an idempotency key. Like the service, it treats a quoted empty string as no key.
func hasKey(h http.Header) bool {
	key := strings.TrimSpace(h.Get(keyHeader))
	return key != "" && !strings.HasPrefix(key, `""`)
}

// doubt returns the reason why a write may have been applied even if this call fails, or noDoubt if there is none.
func (c *call) doubt() doubt {
	if c.maybeApplied {
		return doubtAttempt
	}
	return c.initialDoubt
}

// misleads reports whether an error response would wrongly suggest that a write has failed. An earlier attempt may have
// been applied.
func (c *call) misleads(o outcome) bool {
	switch {
	case c.doubt() == noDoubt || o.response.StatusCode < http.StatusBadRequest:
		return false
	case o.refusal.Changed == "no":
		return true
	case o.refusal.Changed == "maybe" || o.refusal.Changed == "yes":
		return false
	// This request is a read that follows the redirect of a write. Its failure does not mean that the write has failed.
	case !c.write:
		return true
	}
	return o.afterDoubt && !o.isStoredResult()
}

// isStoredResult reports whether the error came from the application's command itself. Such an error is stored under
// the idempotency key, so every retry returns it.
func (o *outcome) isStoredResult() bool {
	switch o.response.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests,
		http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		// Gateways and middleware also send 401, 403, 429 and 502 to 504 with a JSON error, so the error may not come
		// from the Raft group.
		return false
	}
	return o.refusal.Error != "" || o.response.Header.Get(finalHeader) != ""
}
