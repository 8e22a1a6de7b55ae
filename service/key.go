package service

import (
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/jraft-go/jraft/typed"
)

// Key returns the [typed.Key] for a request's header Idempotency-Key, so that all requests with one
// key are applied once. A request without a key, or with an empty one, is applied each time.
//
//	job, err := enqueue.Do(r.Context(), n, payload, service.Key(r, user))
//
// Keys are unique within their scope. Pass the user whom you have authenticated, so that no client can get another's
// result by guessing its key. Pass "" if all clients trust each other.
//
// The key may be quoted, as in the IETF's draft, or bare: "k1" and k1 are the same. In the empty scope, a bare key is
// the same as typed.Key of the header. If an upgrade changes the scope or the form of keys, a request that is retried
// across that upgrade is applied again.
//
// If the header Idempotency-Expires has an HTTP date, the key is a [typed.ExpiringKey].
func Key(r *http.Request, scope string) typed.DoOption { return typed.ExpiringKey(scopedKey(r, scope)) }

func scopedKey(r *http.Request, scope string) (key string, expires time.Time) {
	key = requestKey(r)
	if key != "" && scope != "" {
		// NUL is a safe separator: no key can contain it, because net/http rejects it in headers.
		key = scope + "\x00" + key
	}
	if date := r.Header.Get(expiresHeader); date != "" {
		// Ignore an invalid date. The only effect is that the group remembers the idempotency key for longer.
		expires, _ = http.ParseTime(date)
	}
	return key, expires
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

func isWriteWithKey(r *http.Request) bool {
	return r.Method != http.MethodGet && r.Method != http.MethodHead && requestKey(r) != ""
}

// quotedKey matches a string as defined by RFC 8941, with optional parameters.
var (
	quotedKey   = regexp.MustCompile(`^"((?:[^"\\]|\\["\\])*)"(?:;.*)?$`)
	unescapeKey = strings.NewReplacer(`\"`, `"`, `\\`, `\`)
)
