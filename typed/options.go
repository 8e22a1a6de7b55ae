package typed

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/typed/internal/wire"
)

// Option configures [New], [Command], [Query] or [Index]. The documentation of each option says which of these
// functions accept it.
type Option struct {
	name  string
	usage []usage
	set   func(*options) error
}

// usage is the name of a function to which an [Option] can be passed: New, Command, Query or Index.
type usage string

const forNew, forCommand, forQuery, forIndex usage = "New", "Command", "Query", "Index"

type options struct {
	errors []error
	since  uint32
	limits wire.Limits
	// codec holds the functions that were passed to [Codec]. It is nil if the application uses the default encoding.
	codec            *wire.Codec
	atomic, isolated bool

	replaces []predecessor
	fallback *fallback
	// rebuild is the function that was passed to [Rebuild], or nil. Its type is func(*S), where S is the state's type.
	rebuild any

	allowsMissingFields bool

	unique bool
	// where holds the arguments of [Where].
	where []string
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

// Errors declares the sentinel errors of a [Command] or [Query]. As an option of [New], it declares them for all
// commands and queries. If the method returns or wraps a declared sentinel, [errors.Is] finds it in the caller's error.
// That works on any member, and in a retry after a restart. Undeclared errors reach the caller only as text.
//
// A sentinel is identified by its text. If a release changes that text, errors.Is no longer matches the errors that
// were stored earlier for retries with a [Key].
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

// Since declares the application version that added a [Command]. The command fails with raft.ErrVersion, and has no
// effect, until node.Options.Version is at least that high on all members. So during a rolling upgrade, the command
// never reaches a member that does not know it.
//
// As an option of [New], Since only raises [App.Version]. Use that for a release that adds no command, but changes the
// state's digest, the hash with which members compare their states.
func Since(version uint32) Option {
	return Option{"Since", []usage{forCommand, forNew}, func(o *options) error {
		o.since = version
		return nil
	}}
}

var defaultLimits = wire.Limits{Keep: uint64(time.Hour / time.Millisecond), Keys: 1 << 20, ResultBytes: 64 << 20}

// KeyLimits is an option of [New] that limits the idempotency keys (see [Key]) that each group remembers. A zero
// argument selects the default.
//
// The argument keep is how long a key is remembered after its command was applied, measured by the timestamps of log
// entries. A key is never forgotten earlier. The default is one hour.
//
// The argument keys is the maximum number of keys, by default 1,048,576. At that limit, commands with new keys fail
// with raft.ErrBusy, and from 75% of it node.Node.Health warns. Set it to at least the peak rate of commands with keys,
// multiplied by the retention time. Each key takes about 140 bytes of memory, plus its result.
//
// The argument resultBytes limits the total size of the stored results, by default to 64 MiB. Beyond that, the oldest
// results are dropped, but their keys stay. A retry then gets an error with the outcome raft.Committed.
//
// Keys from [ExpiringKey] last until their own expiry instead. They have a separate quota of the same number and size.
//
// Each command carries the limits in its log entry, so members agree even while an upgrade changes them. A new
// retention time also applies to existing keys.
func KeyLimits(keep time.Duration, keys, resultBytes int) Option {
	return Option{"KeyLimits", []usage{forNew}, func(o *options) error {
		if keep < 0 || (keep > 0 && keep < time.Millisecond) || keys < 0 || resultBytes < 0 {
			return fmt.Errorf("%v, %d and %d must not be negative, and the time at least 1ms", keep, keys,
				resultBytes)
		}
		o.limits = wire.Limits{
			Keep:        cmp.Or(uint64(keep.Milliseconds()), defaultLimits.Keep),
			Keys:        cmp.Or(uint64(keys), defaultLimits.Keys),
			ResultBytes: cmp.Or(uint64(resultBytes), defaultLimits.ResultBytes),
		}
		return nil
	}}
}

// Rebuild is an option of [New] for state fields that are not stored, such as a heap with the tag `codec:"-"`. For
// an index of a [Map], use [Index] instead. The function f computes the fields from the stored ones. It is called for
// each new state and after each restore, before any command or query:
//
//	typed.New[Users](typed.Rebuild((*Users).index))
//
// Commands must keep the computed fields up to date, so that they always match the result of f. The function must not
// change stored fields. A computed field may point into stored data. If a computed field is a Map, package rafttest
// compares it with the result of f.
//
// A member also calls f on temporary states, for example to check a backup. It never does so beside one of its
// commands, so commands wait while it checks or loads a backup.
//
// The function has no trial: if it panics for a state, no member can restore that state until you deploy a fix.
func Rebuild[S any](f func(*S)) Option {
	return Option{"Rebuild", []usage{forNew}, func(o *options) error {
		if f == nil || o.rebuild != nil {
			return errors.New("it needs exactly one function")
		}
		o.rebuild = f
		return nil
	}}
}

// Codec is an option of [New] that replaces MessagePack as the encoding of the state, arguments and results. Both
// functions get a pointer to the value. The codec of a released application can't change.
//
// The marshal function must return equal bytes for equal values. So it must sort maps, as encoding/json does and
// encoding/gob does not. The unmarshal function must reject unknown fields. Otherwise a member on an earlier release
// would silently ignore a new field, and diverge.
//
// A command fails with raft.ErrVersion if its argument has a field that some member does not know. So tag new fields
// with omitempty, or the codec's equivalent.
//
// The rules for which types can be stored still apply, with two exceptions that are left to the codec: types with a
// method MarshalText, MarshalJSON, GobEncode or ProtoReflect, and fields named "-" in any tag. A codec may lose data by
// ignoring a type's marshaling methods. If that affects an argument or a result, the call fails. If it affects the
// state, the member warns. It also warns if the codec changes a string of the state, as encoding/json does with one that
// is not UTF-8. Such a string in an argument or a result fails no call.
func Codec(marshal func(any) ([]byte, error), unmarshal func([]byte, any) error) Option {
	return Option{"Codec", []usage{forNew}, func(o *options) error {
		if marshal == nil || unmarshal == nil {
			return errors.New("a function is nil")
		}
		o.codec = &wire.Codec{Marshal: marshal, Unmarshal: unmarshal}
		return nil
	}}
}
