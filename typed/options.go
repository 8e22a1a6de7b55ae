package typed

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Option is an option of [New], [Command] or [Query]. Each says where it may be used.
type Option struct {
	name  string
	usage []usage
	set   func(*options) error
}

// usage names a function that takes options.
type usage string

const forNew, forCommand, forQuery usage = "New", "Command", "Query"

type options struct {
	errors []error
	since  uint32
	limits limits
	codec  *ownCodec // nil for the default codec
	atomic bool

	replaces []predecessor
	fallback *fallback
	rebuild  any // a func(*S), or nil
}

func (o *options) set(u usage, opts []Option) error {
	for _, opt := range opts {
		if opt.set == nil {
			continue
		}
		if !slices.Contains(opt.usage, u) {
			return fmt.Errorf("%s is an option of %s", opt.name, opt.usage[0])
		}
		if err := opt.set(o); err != nil {
			return fmt.Errorf("%s: %w", opt.name, err)
		}
	}
	return nil
}

// Errors declares sentinel errors of a [Command] or [Query], or with [New] those of all. If the
// method returns one of them, or wraps it, [errors.Is] finds it in the caller's error: on any
// member, and in a retry after a restart. Of any other error only the text reaches the caller.
//
// A sentinel is identified by its text. If a release changes that text, errors.Is fails for the results that were
// stored with a [Key] before.
func Errors(sentinels ...error) Option {
	return Option{"Errors", []usage{forNew, forCommand, forQuery}, func(o *options) error {
		for _, err := range sentinels {
			if err == nil {
				return errors.New("one is nil")
			}
			for _, other := range o.errors {
				if other.Error() == err.Error() && !errors.Is(other, err) {
					return fmt.Errorf("two have the text %q", err)
				}
			}
			o.errors = append(o.errors, err)
		}
		return nil
	}}
}

// Since marks a [Command] that was added in that version of the application. It fails with
// raft.ErrVersion, and has no effect, until all members run with that node.Options.Version or a
// later one. So a rolling upgrade never gives it to a member that does not know it.
//
// With [New] it only raises [App.Version], for a release that changes the digest of the state and
// adds no command.
func Since(version uint32) Option {
	return Option{"Since", []usage{forCommand, forNew}, func(o *options) error {
		o.since = version
		return nil
	}}
}

// KeyLimits is an option of [New] that bounds what each group remembers for [Key]. The defaults are
// one hour, 1,048,576 keys, and 64 MiB; zero means the default.
//
// A key is remembered for keep after its command was applied, by the time of the log, and is never
// forgotten earlier. While the group has that many keys, commands with new ones fail with
// raft.ErrBusy. So allow for keep times the highest rate of such commands. From three quarters of
// the number on, node.Node.Health warns. A key takes about 140 bytes of memory, and its result.
//
// Beyond resultBytes the oldest results are dropped, and their keys stay. A retry then gets an
// error with the outcome raft.Committed.
//
// The keys of [ExpiringKey] last until their own expiry instead. They have as much room again, both in
// number and in bytes, so they take none from the other keys.
//
// The limits travel with each command, so members agree while a release changes them. A new value
// of keep also holds for the keys that the group has already.
func KeyLimits(keep time.Duration, keys, resultBytes int) Option {
	return Option{"KeyLimits", []usage{forNew}, func(o *options) error {
		if keep < 0 || keep > 0 && keep < time.Millisecond || keys < 0 || resultBytes < 0 {
			return fmt.Errorf("%v, %d and %d must not be negative, and the time at least 1ms", keep, keys,
				resultBytes)
		}
		o.limits = limits{uint64(keep.Milliseconds()), uint64(keys), uint64(resultBytes)}.orDefault()
		return nil
	}}
}

// Rebuild is an option of [New] for fields that are not stored, such as an index with the tag
// `codec:"-"`. F derives them from the others. It is called for each new state, and after each
// restore, before any command or query:
//
//	typed.New[Users](typed.Rebuild((*Users).index))
//
// Commands must keep those fields as f would make them, and f must not change what is stored. Such
// a field may point to what the stored ones hold.
func Rebuild[S any](f func(*S)) Option {
	return Option{"Rebuild", []usage{forNew}, func(o *options) error {
		if f == nil || o.rebuild != nil {
			return errors.New("it needs exactly one function")
		}
		o.rebuild = f
		return nil
	}}
}

// Codec is an option of [New] that replaces MessagePack, for the state, arguments and results. Both
// functions get a pointer to the value. The codec of a released application can't change.
//
// Marshal must give equal bytes for equal values, so it must sort maps, as encoding/json does and
// encoding/gob does not. Unmarshal must fail for a field that it does not know, or a member of an
// earlier release would silently apply something else than the others. A command fails with
// raft.ErrVersion while a member lacks a field that its argument has, so tag a new field in such a
// way that the codec leaves it out while it is zero.
//
// Types are checked as for MessagePack. But those with a method MarshalText, MarshalJSON, GobEncode
// or ProtoReflect are left to the codec, and so are fields with the name "-" in any tag. If the
// codec ignores a type's methods, and so loses its value, a call with such an argument or result
// fails, and a member with such a state warns.
func Codec(marshal func(any) ([]byte, error), unmarshal func([]byte, any) error) Option {
	return Option{"Codec", []usage{forNew}, func(o *options) error {
		if marshal == nil || unmarshal == nil {
			return errors.New("a function is nil")
		}
		o.codec = &ownCodec{marshal, unmarshal}
		return nil
	}}
}
