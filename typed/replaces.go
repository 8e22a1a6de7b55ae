package typed

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// Replaces lets a [Command] inherit the keys of the one that it replaces. A request that old has
// applied with a [Key], and whose retry arrives after the upgrade, then gets its result instead of
// [ErrKeyReused]. The function returns the argument that old would have got for the same request:
//
//	enqueue2 = typed.Command(app, "enqueue2", (*Queue).Enqueue2, typed.Since(2),
//		typed.Replaces(enqueue, func(j NewJob) string { return j.Payload }))
//
// If the two have different types of results, the retry fails with the outcome raft.Committed. The
// option has no effect on the state, so it may be dropped once the old keys have expired.
func Replaces[A, B, R any](old *CommandOf[B, R], argument func(A) B) Option {
	return Option{"Replaces", []usage{forCommand}, func(o *options) error {
		if old == nil || argument == nil {
			return errors.New("the command or the function is nil")
		}
		args, err := newCoder[A](old.method.app.codec, false)
		o.replaces = append(o.replaces, predecessor{old.method, reflect.TypeFor[A](),
			func(encoded []byte) (converted []byte, ok bool) {
				defer func() { _ = recover() }() // it would fail every member, for the sake of a reply
				var arg A
				if args.decode(encoded, &arg) != nil {
					return nil, false
				}
				converted, err := old.args.append(nil, new(argument(arg)))
				return converted, err == nil
			}})
		return err
	}}
}

// predecessor is what [Replaces] was given.
type predecessor struct {
	*method
	from    reflect.Type // the argument of the command that replaces it
	convert func(arg []byte) ([]byte, bool)
}

// inherit gives a command its predecessors.
func (m *method) inherit(list []predecessor) error {
	for _, p := range list {
		if p.app != m.app {
			return fmt.Errorf("the command %q, which it replaces, belongs to another App", p.name)
		}
		if p.from != m.argType {
			return fmt.Errorf("the function of Replaces takes a %v, and the command a %v", p.from, m.argType)
		}
	}
	m.replaces = list
	return nil
}

// inheritedReply returns the reply to a command whose key one of its predecessors has used for the
// same request, or nil. Such a reply is never stored, so programs may differ in it.
func (m *method) inheritedReply(t *keyTable, key hash, arg []byte) []byte {
	if m == nil {
		return nil
	}
	if released, ok := m.withZeros(arg); ok {
		earlier := envelope{name: []byte(m.name), arg: released}
		if reply := t.recall(key, earlier.fingerprint()); reply[0] != replyReused {
			return reply
		}
	}
	for _, p := range m.replaces {
		converted, ok := p.convert(arg)
		if !ok {
			continue
		}
		earlier := envelope{name: []byte(p.name), arg: converted}
		reply := t.recall(key, earlier.fingerprint())
		if reply[0] == replyReused {
			reply = p.inheritedReply(t, key, converted)
		}
		if reply != nil && reply[0] == replyResult && p.resultType != m.resultType {
			return textReply(replyLost, "the request was applied as %q, whose result has another type",
				p.name)
		}
		if reply != nil {
			return reply
		}
	}
	return nil
}

// withZeros returns an argument as 8c3307c8 encoded it, see [pack.KeepZero]. So a retry that
// crosses the upgrade is the same request.
func (m *method) withZeros(arg []byte) ([]byte, bool) {
	if m.app.codec != nil || m.arg.ReadsBack() {
		return nil, false
	}
	v := reflect.New(m.argType).Interface()
	if m.arg.Decode(arg, v) != nil {
		return nil, false
	}
	released, err := m.arg.AppendWith(nil, v, pack.KeepZero)
	return released, err == nil
}
