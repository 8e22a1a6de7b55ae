package service

import (
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/routecalls"
	"github.com/jraft-go/jraft/typed"
)

// Key returns the [typed.Key] for a request's header Idempotency-Key, within a scope:
//
//	job, err := enqueue.Do(r.Context(), n, payload, service.Key(r, user))
//
// Most routes don't need it, because a [Server] gives the request's key to each command that has none. Pass the user whom you have
// authenticated if callers are identified by something other than the headers Authorization, Cookie and X-Api-Key, or if those
// may change between attempts. With Key, no credentials are compared, so the scope "" suits only clients that trust each other.
// Commands that each have their own scope, such as user+"/debit", may run side by side.
//
// A request without a key, or with an empty one, is applied each time.
//
// The key may be quoted, as in the IETF's draft, or bare: "k1" and k1 are the same. In the empty scope, a bare key is
// the same as typed.Key of the header. If an upgrade of the program adds or removes Key, or changes the scope, a request that is
// retried across that upgrade is applied again.
//
// If the header Idempotency-Expires has an HTTP date, the key is a [typed.ExpiringKey]. A command with that key fails after the
// expiry, even if the route has returned by then.
func Key(r *http.Request, scope string) typed.DoOption { return typed.ExpiringKey(scopedKey(r, scope)) }

func scopedKey(r *http.Request, scope string) (key string, expires time.Time) {
	key = requestKey(r)
	if key != "" {
		routecalls.RequestOf(r.Context()).NoteOwnKey()
	}
	if key != "" && scope != "" {
		// NUL is a safe separator: no key can contain it, because net/http rejects it in headers.
		key = scope + "\x00" + key
	}
	return key, parseExpiry(r.Header.Get(expiresHeader))
}

// parseExpiry ignores an invalid date. The only effect is that the group remembers the idempotency key for longer.
func parseExpiry(date string) (expires time.Time) {
	if date != "" {
		expires, _ = http.ParseTime(date)
	}
	return expires
}

// clientOf reads the headers of a request with a key. Call it before the route, because middleware may delete credentials.
func clientOf(r *http.Request) routecalls.Client {
	key, h := requestKey(r), r.Header
	if key == "" {
		return routecalls.Client{}
	}
	return routecalls.Client{
		Key: key, Expires: h.Get(expiresHeader), ParseExpiry: parseExpiry, IsRetry: h.Get(retryHeader) != "",
		Credentials: [...][]string{h["Authorization"], h["Cookie"], h["X-Api-Key"]},
	}
}

// These headers accompany Idempotency-Key. docs/internals/FORMAT.md describes them.
const (
	expiresHeader = "Idempotency-Expires"
	retryHeader   = "Idempotency-Retry"
)

// isRetry reports whether the client says that an earlier attempt of a write may have been applied.
func isRetry(r *http.Request) bool { return r.Header.Get(retryHeader) != "" && isWriteWithKey(r) }

// requestKey returns the idempotency key of a request, or "" if it has none.
func requestKey(r *http.Request) string {
	key := strings.Trim(r.Header.Get("Idempotency-Key"), " \t")
	if !strings.HasPrefix(key, `"`) {
		return key
	}
	if m := quotedKey.FindStringSubmatch(key); m != nil {
		return unescapeKey.Replace(m[1])
	}
	return key
}

func isWrite(r *http.Request) bool { return r.Method != http.MethodGet && r.Method != http.MethodHead }

func isWriteWithKey(r *http.Request) bool { return isWrite(r) && requestKey(r) != "" }

// quotedKey matches a string as defined by RFC 8941, with optional parameters.
var (
	quotedKey   = regexp.MustCompile(`^"((?:[^"\\]|\\["\\])*)"(?:;.*)?$`)
	unescapeKey = strings.NewReplacer(`\"`, `"`, `\\`, `\`)
)
