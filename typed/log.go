package typed

import (
	"fmt"
	"reflect"
	"sync"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/eventlog"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// Log is a list of recent events, for use as a field of the state. Commands append to it, and a [Feed] publishes its
// events. The zero value is an empty log.
//
// Its size limit is 8 MiB, unless [Log.SetLimit] changes it. An event's size is that of its key and its encoded value,
// plus 64 bytes. Once the log is 25% above its limit, the leader drops the oldest events until the rest fit. It never
// drops an event that [FeedOf.Deliver] has yet to send.
//
// Changes to T must follow the same compatibility rules as changes to the state: a member rejects a snapshot whose
// events have a field that T lacks. To remove a field, see [Log.Rewrite].
type Log[T any] struct{ events eventlog.Log }

// Append adds an event with a copy of value. Call it from a command or an [Alarm] callback, and pass the entry being
// applied. The key lets readers filter events by prefix, and may be empty. Append panics if value can't be encoded, for
// example because it is cyclic.
func (l *Log[T]) Append(e raft.Entry, key string, value T) {
	t, err := eventType[T]()
	var encoded []byte
	if err == nil {
		encoded, err = t.packed.Append(nil, &value)
	}
	if err != nil {
		panic(fmt.Sprintf("typed: an event can't be stored: %v", err))
	}
	l.events.Append(e.Index, e.Time, key, string(encoded))
}

// End returns the cursor after the last event. Return it from a query along with the queried data. The caller can then
// pass it to [FeedOf.Follow], and misses no event that was appended after the query.
//
// There is one exception, because every empty Log has the same cursor. If a command clears the Log by assigning to it,
// a reader with that cursor misses the discarded events, and gets no [ErrCursor]. So let such a command append an event
// that tells the readers to read the state again.
func (l *Log[T]) End() Cursor { return cursorOf(l.events.End()) }

// SetLimit sets how many bytes of events the log keeps; 0 selects the default. Call it from a command, because the
// limit is replicated state. To enlarge a log that is full of undelivered events, use a command that never appends
// events: such commands are still accepted.
func (l *Log[T]) SetLimit(bytes int) { l.events.SetLimit(uint64(max(bytes, 0))) }

// Rewrite lets f modify each event in the log. Call it from a command, to migrate the data of a field before you remove
// that field from T. Cursors stay valid, and no event is delivered again. Rewrite panics if a value can't be decoded or
// re-encoded.
func (l *Log[T]) Rewrite(f func(key string, value *T)) {
	t, err := eventType[T]()
	if err == nil {
		err = l.events.Rewrite(func(key, stored string) (string, error) {
			value := new(T)
			if err := t.packed.Decode([]byte(stored), value); err != nil {
				return "", err
			}
			f(key, value)
			encoded, err := t.packed.Append(nil, value)
			return string(encoded), err
		})
	}
	if err != nil {
		panic(fmt.Sprintf("typed: an event can't be rewritten: %v", err))
	}
}

// MarshalBinary implements [encoding.BinaryMarshaler].
func (l *Log[T]) MarshalBinary() ([]byte, error) { return l.events.Encode(), nil }

// UnmarshalBinary implements [encoding.BinaryUnmarshaler]. It fails if an event does not fit into T.
func (l *Log[T]) UnmarshalBinary(b []byte) error {
	events, err := eventlog.Decode(b)
	if err != nil {
		return err
	}
	// Check that the stored events match the structure of T. T's unmarshaling methods don't run, so they can't reject
	// valid events. A T that can't be encoded has no events to check.
	if t, unfit := eventType[T](); unfit == nil {
		if err := events.Check(t.outline, nil); err != nil {
			return fmt.Errorf("%w; keep the earlier form of the type until Log.Rewrite has converted the events", err)
		}
	}
	l.events = events
	return nil
}

// valueType holds the encoder and the description of T, the event type of a [Log].
type valueType struct {
	packed *pack.Type
	// outline describes the event type, under the name "". It is used to validate events without decoding them.
	outline *pack.Outline
}

// eventTypes caches the encoder of each event type. It maps a reflect.Type to a *valueType.
var eventTypes sync.Map

// eventType returns the codec for events of type T, or an error if T can't be encoded losslessly.
func eventType[T any]() (*valueType, error) {
	goType := reflect.TypeFor[T]()
	if t, known := eventTypes.Load(goType); known {
		return t.(*valueType), nil
	}
	packed, err := pack.Compile(goType, pack.Rules{})
	if err != nil {
		return nil, err
	}
	t := &valueType{packed, pack.NewOutline([]pack.Named{{Type: packed, GoType: goType}})}
	eventTypes.Store(goType, t)
	return t, nil
}

// Cursor is a place in a [Feed], just after an event or before the first one, or a place between two pages. It is a
// text that is safe in URLs and headers. It is valid on every member, and a reader may store it.
type Cursor string

func cursorOf(p eventlog.Position) Cursor { return Cursor(p.String()) }
