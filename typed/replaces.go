package typed

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/internal/keytable"
	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// Replaces keeps retries working across an upgrade that replaces an old [Command] with a new one. Suppose that a
// request with a [Key] was applied as the old command, and is retried as the new command. With this option, the retry
// gets the stored result instead of [ErrKeyReused]. The function converts the new command's argument into the old
// command's argument for the same request:
//
//	enqueue2 = typed.Command(app, "enqueue2", (*Queue).Enqueue2, typed.Since(2),
//		typed.Replaces(enqueue, func(j NewJob) string { return j.Payload }))
//
// If the two commands have different result types, the retry fails with the outcome raft.Committed. The option has no
// effect on the state, so it may be removed once the old command's keys have expired.
//
// The new command is refused until all members are upgraded. Use [Fallback] instead to serve its callers meanwhile.
func Replaces[A, B, R any](old *CommandOf[B, R], argument func(A) B) Option {
	return Option{"Replaces", []usage{forCommand}, func(o *options) error {
		if old == nil || argument == nil {
			return errors.New("the command or the function is nil")
		}
		args, err := wire.NewCoder(reflect.TypeFor[A](), old.method.app.codec)
		convert := recode(args, old.method.args, func(arg A) (B, bool) { return argument(arg), true })
		o.replaces = append(o.replaces, predecessor{method: old.method, from: reflect.TypeFor[A](), convert: convert})
		return err
	}}
}

// recode returns a function that decodes a value, converts it, and encodes the result. That function reports whether
// all three steps have succeeded.
func recode[A, B any](from, to wire.Coder, convert func(A) (B, bool)) func([]byte) ([]byte, bool) {
	return func(encoded []byte) (recoded []byte, ok bool) {
		// Treat a panic in the user's conversion function as a failed conversion. This code runs while an entry is
		// applied, so the panic would otherwise stop every member.
		defer func() { _ = recover() }()
		var value A
		if from.Decode(encoded, &value) != nil {
			return nil, false
		}
		converted, expressible := convert(value)
		if !expressible {
			return nil, false
		}
		recoded, err := to.Append(nil, &converted)
		return recoded, err == nil
	}
}

// predecessor describes an old command that a new one replaces; see [Replaces] and [Fallback].
type predecessor struct {
	*method
	// from is the input type of the user's conversion function. It must be the new command's argument type.
	from    reflect.Type
	convert func(arg []byte) ([]byte, bool)
	// convertResult converts the old command's encoded result to the new command's result type. Only [Fallback] sets
	// it.
	convertResult func(result []byte) ([]byte, bool)
}

// inherit validates and stores the list of old commands that m replaces; see [Replaces].
func (m *method) inherit(list []predecessor) error {
	for _, p := range list {
		if p.app != m.app {
			return fmt.Errorf("the command %q, which it replaces, belongs to another App", p.name)
		}
		if p.from != m.args.GoType {
			return fmt.Errorf("the function of Replaces takes a %v, and the command a %v", p.from, m.args.GoType)
		}
	}
	m.replaces = list
	return nil
}

// storedKey is a known idempotency key, as one caller may look it up.
type storedKey struct {
	table *keytable.Store
	// caller is zero unless the key is that of an HTTP request; see [addCaller].
	key, caller wire.Hash
}

func (k storedKey) recall(fingerprint wire.Hash) []byte {
	return k.table.Recall(k.key, xor(fingerprint, k.caller))
}

// earlierReply returns the stored reply to another form of the command c, or nil. The key of c must be known. m may be nil.
func (m *method) earlierReply(t *keytable.Store, c *wire.Envelope) []byte {
	if m == nil {
		return nil
	}
	reply := m.inheritedReply(storedKey{table: t, key: c.Key}, c.Arg)
	if reply == nil && c.HasRequest {
		reply = m.inheritedReply(storedKey{t, c.Key, m.callerOf(c)}, c.Arg)
	}
	return reply
}

// inheritedReply returns the stored reply if this request was already applied as an older command that m [Replaces].
// Otherwise it returns nil. The answer may differ between releases, which is safe because no state changes.
func (m *method) inheritedReply(key storedKey, arg []byte) []byte {
	if reply := m.recallRandom(key, arg); reply != nil {
		return reply
	}
	if released, ok := m.withZeros(arg); ok {
		earlier := wire.Envelope{Name: []byte(m.name), Arg: released}
		if reply := key.recall(earlier.Fingerprint()); reply[0] != wire.ReplyReused {
			return reply
		}
	}
	for _, p := range m.replaces {
		converted, ok := p.convert(arg)
		if !ok {
			continue
		}
		earlier := wire.Envelope{Name: []byte(p.name), Arg: converted}
		reply := key.recall(earlier.Fingerprint())
		if reply[0] == wire.ReplyReused {
			reply = p.inheritedReply(key, converted)
		}
		if reply != nil && reply[0] == wire.ReplyResult && p.convertResult != nil {
			if result, ok := p.convertResult(reply[1:]); ok {
				return append([]byte{wire.ReplyResult}, result...)
			}
			return wire.TextReply(wire.ReplyLost, "the request was applied as %q, whose result can't be converted", p.name)
		}
		if reply != nil && reply[0] == wire.ReplyResult && p.results.GoType != m.results.GoType {
			return wire.TextReply(wire.ReplyLost, "the request was applied as %q, whose result has another type",
				p.name)
		}
		if reply != nil {
			return reply
		}
	}
	return nil
}

// withZeros re-encodes arg as release 6 of this library did, with some zero fields included; see [pack.KeepZero].
// Retries are recognized by a hash of the encoding, and a stored table of keys may have the hashes of that release.
func (m *method) withZeros(arg []byte) ([]byte, bool) {
	if m.app.codec != nil || m.args.Packed.ReadsBack() {
		return nil, false
	}
	v := reflect.New(m.args.GoType).Interface()
	if m.args.Packed.Decode(arg, v) != nil {
		return nil, false
	}
	released, err := m.args.Packed.AppendWith(nil, v, pack.KeepZero)
	return released, err == nil
}
