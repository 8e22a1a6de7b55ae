package client

import (
	"net/http"
	"strings"
)

// doubt is a reason why a request that has failed may have changed something. Its text ends the request's error.
type doubt string

const (
	noDoubt       doubt = ""
	doubtAttempt  doubt = "the write may have been applied, so read the state before you repeat it with another key"
	doubtRedirect doubt = "the request follows the redirect of a write, which may have been applied, so read the state before you repeat that write"
	doubtOwnKey   doubt = "this call has changed nothing, but an earlier one with its idempotency key may have, so keep the key"
)

// initialDoubt returns the doubt that a request has before its first attempt.
func initialDoubt(r *http.Request) doubt {
	for hop := r; hop.Response != nil; {
		// If the Base transport has not set Response.Request, assume that the redirected request was a write.
		if hop = hop.Response.Request; hop == nil || isWrite(hop) {
			return doubtRedirect
		}
	}
	if isWrite(r) && hasKey(r.Header) {
		return doubtOwnKey
	}
	return noDoubt
}

// hasKey reports whether a header has an idempotency key. The service also takes an empty string in quotes for no key.
func hasKey(h http.Header) bool {
	key := strings.TrimSpace(h.Get(keyHeader))
	return key != "" && !strings.HasPrefix(key, `""`)
}

// doubt returns why the call may have changed something.
func (c *call) doubt() doubt {
	if c.maybeApplied {
		return doubtAttempt
	}
	return c.initialDoubt
}

// misleads reports whether returning the response would mislead the caller. The response describes only the last
// attempt, but the caller would take it as the outcome of the whole write.
func (c *call) misleads(o outcome) bool {
	switch {
	case c.doubt() == noDoubt || o.response.StatusCode < http.StatusBadRequest:
		return false
	case o.refusal.Changed == "no":
		return true
	case o.refusal.Changed == "maybe" || o.refusal.Changed == "yes":
		return false
	case !c.write: // the write was answered with a redirect, and only this read has failed
		return true
	}
	return o.afterDoubt && !o.isStoredResult()
}

// isStoredResult reports whether a failure is an error that the program's command has returned. The group stores such
// an error under the idempotency key, so all attempts get the same error.
func (o *outcome) isStoredResult() bool {
	switch o.response.StatusCode {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests,
		http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return false // gateways and middleware send these statuses with a similar body, without asking the group
	}
	return o.refusal.Error != ""
}
