package typed

import (
	"cmp"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// DoOption is an option of [CommandOf.Do].
type DoOption struct {
	key string
	// expires is the expiry of the key in Unix milliseconds, or 0 if it has none.
	expires int64
	term    raft.Term
	index   *raft.Index
}

// Key makes sure that a command is applied once, however often and on whatever member it is called
// with that key. Each call gets an equal result or error, also after restarts, for as long as
// [KeyLimits] say. With another command or argument, the key fails with [ErrKeyReused]: so don't
// put the time or a random number into the argument anew for each retry, and see [Replaces].
//
// A key is any string, such as one from crypto/rand.Text. An empty one is no key. All callers of a
// group share its keys, so use service.Key for a key that a client has sent.
func Key(key string) DoOption {
	// A trailing colon suggests that the key was built as user + ":" + header, and that the header was missing. Only
	// warn: the key may be intended, and without it the command's retries would be applied again.
	if strings.HasSuffix(key, ":") && !warnedOfKey.Swap(true) {
		slog.Warn(`typed: a key ends with ":", as if a request's own key were missing; all requests ` +
			"without one then share that key, and only the first is applied: use service.Key")
	}
	return DoOption{key: key}
}

var warnedOfKey atomic.Bool

// ExpiringKey is [Key] for a caller that stops retrying by a certain time. The group forgets the key soon after that
// time instead of after an hour, and so has room for many more such keys each second. All attempts must have the same
// expiry. service.Key returns this option for the requests of package client.
//
// The expiry is compared with the time of the log. A command that arrives later, and whose key is no longer known, does
// not run. It fails with the outcome raft.Unknown, because an earlier attempt may have run. So a wrong clock or a delay
// can make a command fail, but never makes it run twice.
//
// The key is an ordinary [Key] if the expiry is zero or about an hour away or more, while a member runs a release of
// this library that lacks this option, and in [CommandOf.Encode].
func ExpiringKey(key string, expires time.Time) DoOption {
	o := Key(key)
	if key != "" && !expires.IsZero() {
		o.expires = max(expires.UnixMilli(), 1)
	}
	return o
}

// ExpectTerm rejects the command with raft.ErrTermChanged unless it is appended to the log in that
// term, as node.ExpectTerm does. Use it for what a function of node.Node.WhileLeading has decided.
func ExpectTerm(t raft.Term) DoOption { return DoOption{term: t} }

// IndexTo makes Do store a log index in *index if it returns a result or [ErrRefused]. A query with
// node.AtLeast of that index sees the command, on any member, even if it is a stale read:
//
//	var at raft.Index
//	job, err := enqueue.Do(ctx, n, payload, typed.IndexTo(&at))
//	jobs, err := list.Do(ctx, other, 100, node.Mode(node.Stale), node.AtLeast(at))
//
// After a retry with a [Key], the index is that of the retry.
func IndexTo(index *raft.Index) DoOption { return DoOption{index: index} }

// merged returns the options of a call as one. A later one replaces an earlier one of its kind.
func merged(opts []DoOption) (all DoOption) {
	for _, o := range opts {
		if o.key != "" {
			all.key, all.expires = o.key, o.expires
		}
		all.term, all.index = cmp.Or(o.term, all.term), cmp.Or(o.index, all.index)
	}
	return all
}
