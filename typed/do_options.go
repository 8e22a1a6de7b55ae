package typed

import (
	"cmp"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// DoOption is an option of [CommandOf.Do].
type DoOption struct {
	key string
	// expires is when the idempotency key expires, in Unix milliseconds, or 0 if the caller has set no expiry.
	expires int64
	// caller is zero unless the key is that of an HTTP request; see routecalls.Key.
	caller wire.Hash
	term   raft.Term
	index  *raft.Index
}

// Key sets an idempotency key. The command is applied only once, however often and on whichever member it is called
// with that key. Every such call gets the same result or error, even after restarts, for the time set by [KeyLimits].
//
// Using the key with another command or argument fails with [ErrKeyReused]. To retry across an upgrade that replaces
// the command, see [Replaces].
//
// If each attempt puts a new secret, id or timestamp into the argument, give that field the tag `codec:",random"`. A
// retry may then differ in the field. It gets the first result, and its own value is never used, so have the command
// return the value. The tag has no effect in [CommandOf.Encode]. A secret in the command stays in the log until the
// log is compacted, and in the snapshots and backups that are taken while the group remembers the key.
//
// A key is any string, such as one from crypto/rand.Text. The empty string means no key. All callers of a group share
// one namespace of keys, so don't pass a key that a client has sent. In a route of package service, a command
// without a key gets that of the request.
func Key(key string) DoOption {
	// Warn about a key that ends in a colon. The caller has probably built it as user + ":" + requestID, with an empty
	// request ID. Still use the key: it may be intentional, and ignoring it would let retries be applied twice.
	if strings.HasSuffix(key, ":") && !warnedOfKey.Swap(true) {
		logs.Lasting(slog.Default()).Warn(`typed: a key ends with ":", as if a request's own key were missing; all requests ` +
			"without one then share that key, and only the first is applied: use service.Key")
	}
	return DoOption{key: key}
}

var warnedOfKey atomic.Bool

// ExpiringKey is like [Key], for a caller that stops retrying by a certain time. The group forgets the key soon after
// that time instead of after an hour, so it can accept keys at a much higher rate. All attempts must have the same
// expiry. Package service uses such keys for the requests of package client.
//
// The expiry is compared with the timestamp of the command's log entry. A late command whose key is no longer known
// does not run. It fails with the outcome raft.Unknown, because an earlier attempt may have run. So a wrong clock or a
// delay can make a command fail, but never makes it run twice.
//
// The option acts as a plain [Key] if the expiry is zero, or is roughly an hour or more away.
func ExpiringKey(key string, expires time.Time) DoOption {
	o := Key(key)
	if key != "" && !expires.IsZero() {
		o.expires = max(expires.UnixMilli(), 1)
	}
	return o
}

// ExpectTerm rejects the command with raft.ErrTermChanged unless it is appended to the log in term t, as
// node.ExpectTerm does. Use it in a node.Node.WhileLeading callback, so that a deposed leader's decisions are not
// applied.
func ExpectTerm(t raft.Term) DoOption { return DoOption{term: t} }

// IndexTo makes Do store the command's log index in *index, if Do returns a result or [ErrRefused]. Pass that index to
// node.AtLeast to read your own write on any member, even with a stale read:
//
//	var at raft.Index
//	job, err := enqueue.Do(ctx, n, payload, typed.IndexTo(&at))
//	jobs, err := list.Do(ctx, other, 100, node.Mode(node.Stale), node.AtLeast(at))
//
// After a retry with a [Key], the index is that of the retry.
func IndexTo(index *raft.Index) DoOption { return DoOption{index: index} }

// merged combines opts into a single DoOption. If an option is given twice, the last value wins.
func merged(opts []DoOption) (all DoOption) {
	for _, o := range opts {
		if o.key != "" {
			all.key, all.expires = o.key, o.expires
		}
		all.term, all.index = cmp.Or(o.term, all.term), cmp.Or(o.index, all.index)
	}
	return all
}
