// Package grpcwire has what the packages grpcclient and grpcservice send each other. docs/internals/FORMAT.md describes it.
package grpcwire

import (
	"strconv"
	"strings"
	"time"
)

// Service has one method, Describe. It takes a google.protobuf.Empty, and returns a [Description] as JSON in a
// google.protobuf.BytesValue. Only a server that applies the keys of all its unary calls has that method.
const (
	Service        = "jraft.Member"
	DescribeMethod = "/" + Service + "/Describe"
)

// Description is what a server says of itself.
type Description struct {
	// Group names the cluster and the group. Group and Now are zero until the server has its member.
	Group string `json:"group"`
	// Life tells groups of the same name apart. It is the group's life ID, or NoLife. It is empty until the member knows that ID
	// to be committed, because the member may still become part of any group.
	Life string `json:"life"`
	// Now is the group's time, by which keys expire.
	Now time.Time `json:"now"`
	// IsReady is true if the member takes calls, and keeps up with its group.
	IsReady  bool `json:"ready"`
	IsLeader bool `json:"leader"`
	// Trouble says why the member does not keep up with its group. It is empty if the member does.
	Trouble string `json:"trouble,omitempty"`
	// Members has the addresses that the members have published. It is empty unless the member is ready.
	Members []string `json:"members,omitempty"`
}

// NoLife is the Life of a working group that has no life ID, as while it speaks another library's protocol. It may get one later.
const NoLife = "none"

// These are the names of a request's metadata.
const (
	// OwnKey has a key that the caller has chosen. It takes precedence over GeneratedKey.
	OwnKey = "idempotency-key"
	// GeneratedKey has a result of [FormatKey].
	GeneratedKey = "raft-key"
	// IsRetry is present if an earlier attempt may have been applied.
	IsRetry = "idempotency-retry"
)

// These are the names of a failed call's trailers.
const (
	// Changed says whether this attempt has changed the state: No, Maybe, or Own for the program's own error.
	Changed        = "raft-changed"
	No, Maybe, Own = "no", "maybe", "own"
	// RetryAfter is present if another attempt can help. It has the least pause, in milliseconds.
	RetryAfter = "raft-retry-after"
)

// FormatKey joins a random key and its expiry.
func FormatKey(random string, expires time.Time) string {
	return random + "@" + strconv.FormatInt(expires.Unix(), 10)
}

// ExpiryOf returns the expiry in a result of [FormatKey]. For any other text it returns zero, whose only effect is that the
// group remembers the key for longer.
func ExpiryOf(key string) time.Time {
	_, text, _ := strings.Cut(key, "@")
	seconds, err := strconv.ParseUint(text, 10, 40)
	if err != nil || seconds == 0 {
		return time.Time{}
	}
	return time.Unix(int64(seconds), 0)
}

// Last returns the last value of a header, or "". Earlier values may stem from another call, whose metadata a program has passed on.
func Last(values []string) string {
	if len(values) == 0 {
		return ""
	}
	return values[len(values)-1]
}
