package typed

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"

	"github.com/jraft-go/jraft/raft"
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
type Log[T any] struct{ events eventLog }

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
	l.events.add(storedEvent{
		index: e.Index, time: e.Time.UnixNano(), key: key, value: string(encoded),
	})
}

// End returns the cursor after the last event. Return it from a query along with the queried data. The caller can then
// pass it to [FeedOf.Follow], and misses no event that was appended after the query.
func (l *Log[T]) End() Cursor { return l.events.end().cursor() }

// SetLimit sets how many bytes of events the log keeps; 0 selects the default. Call it from a command, because the
// limit is replicated state. To enlarge a log that is full of undelivered events, use a command that never appends
// events: such commands are still accepted.
func (l *Log[T]) SetLimit(bytes int) { l.events.limit = uint64(max(bytes, 0)) }

// Rewrite lets f modify each event in the log. Call it from a command, to migrate the data of a field before you remove
// that field from T. Cursors stay valid, and no event is delivered again. Rewrite panics if a value can't be decoded or
// re-encoded.
func (l *Log[T]) Rewrite(f func(key string, value *T)) {
	t, err := eventType[T]()
	next := l.events
	// Write into a new array, because a snapshot in progress may still be reading the old array.
	next.events = make([]storedEvent, 0, len(l.events.events))
	for i := 0; i < len(l.events.events) && err == nil; i++ {
		e, value := l.events.events[i], new(T)
		var encoded []byte
		if err = t.packed.Decode([]byte(e.value), value); err == nil {
			f(e.key, value)
			encoded, err = t.packed.Append(nil, value)
		}
		e.value = string(encoded)
		next.push(e)
	}
	if err != nil {
		panic(fmt.Sprintf("typed: an event can't be rewritten: %v", err))
	}
	l.events = next
}

// MarshalBinary implements [encoding.BinaryMarshaler].
func (l *Log[T]) MarshalBinary() ([]byte, error) { return l.events.encode(), nil }

// UnmarshalBinary implements [encoding.BinaryUnmarshaler]. It fails if an event does not fit into T.
func (l *Log[T]) UnmarshalBinary(b []byte) error {
	events, err := decodeLog(b)
	if err != nil {
		return err
	}
	// Check that the stored events match the structure of T. T's unmarshaling methods don't run, so they can't reject
	// valid events. A T that can't be encoded has no events to check.
	if t, unfit := eventType[T](); unfit == nil {
		if err := events.check(t.outline, nil); err != nil {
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

// Cursor is a place in a [Feed], just after an event or before the first one, or the place after a [Page]. It is a
// text that is safe in URLs and headers. It is valid on every member, and a reader may store it.
type Cursor string

// position is a parsed [Cursor].
type position struct {
	// count is the number of events that were appended before this position, including dropped events.
	count uint64
	// stamp is a hash of the time and the log index of the event just before this position. It tells apart events with
	// the same sequence number. Numbers are reused after a backup is restored, or when a group is recreated under the
	// same name.
	stamp uint64
}

func (p position) cursor() Cursor { return Cursor(fmt.Sprintf("%d-%x", p.count, p.stamp)) }

func (c Cursor) position() (p position, ok bool) {
	count, stamp, _ := strings.Cut(string(c), "-")
	var err [2]error
	p.count, err[0] = strconv.ParseUint(count, 10, 64)
	p.stamp, err[1] = strconv.ParseUint(stamp, 16, 64)
	return p, err == [2]error{}
}

const (
	defaultLogBytes = 8 << 20
	// eventOverhead is roughly how many bytes of memory an event takes in addition to its key and value.
	eventOverhead = 64
	// backlogFactor bounds the undelivered events of a [Log]. When their size reaches backlogFactor times the Log's
	// size limit, commands that append events are rejected.
	backlogFactor = 8
	// untendedFactor caps a Log's size, as a multiple of its limit. It matters only when no leader trims the Log, for
	// example in a simulation. It must stay far above backlogFactor.
	untendedFactor = 4 * backlogFactor
)

// eventLog is the non-generic content of a [Log]. The elements of its slices are never modified, so a copy is a
// snapshot.
type eventLog struct {
	// limit is the log's size limit in bytes. Zero selects defaultLogBytes.
	limit        uint64
	dropped      position
	droppedBytes uint64
	events       []storedEvent
	// deliveries records how many events were sent to each consumer. It is sorted by the consumer's name.
	deliveries []progress
}

type storedEvent struct {
	index raft.Index
	// time is the timestamp of the command that appended the event, in Unix nanoseconds.
	time       int64
	key, value string
	// total is the cumulative size in bytes of this event and all earlier events, including dropped ones.
	total uint64
}

func (e *storedEvent) stamp() uint64 {
	// Hash the event's time and log index. Multiplying by a large odd constant spreads the index over all 64 bits.
	return uint64(e.time) ^ uint64(e.index)*0x9e3779b97f4a7c15
}

// progress records how many events were sent to one consumer registered with [FeedOf.Deliver]. The log retains all
// later events.
type progress struct {
	name  string
	count uint64
}

func (l *eventLog) count() uint64 { return l.dropped.count + uint64(len(l.events)) }
func (l *eventLog) end() position { return l.at(l.count()) }

// at returns the position just after event number count, where the first event ever appended has number 1. count must
// be at least the number of dropped events.
func (l *eventLog) at(count uint64) position {
	if count == l.dropped.count {
		return l.dropped
	}
	return position{count, l.events[count-l.dropped.count-1].stamp()}
}

// has reports whether p is a valid position in this log, and no event after p has been dropped.
func (l *eventLog) has(p position) bool {
	return l.dropped.count <= p.count && p.count <= l.count() && l.at(p.count) == p
}

// after returns all events except the first count that were ever appended.
func (l *eventLog) after(count uint64) []storedEvent { return l.events[count-l.dropped.count:] }

// bytesUpTo returns the size of the first count events.
func (l *eventLog) bytesUpTo(count uint64) uint64 {
	if count == l.dropped.count {
		return l.droppedBytes
	}
	return l.events[count-l.dropped.count-1].total
}

func (l *eventLog) bytesAfter(count uint64) uint64 {
	return l.bytesUpTo(l.count()) - l.bytesUpTo(count)
}

func (l *eventLog) maxBytes() uint64 { return cmp.Or(l.limit, defaultLogBytes) }

// backlogShare returns the size of the events not yet sent to a consumer, as a fraction of the allowed maximum. At 1,
// commands that append events are rejected.
func (l *eventLog) backlogShare(p progress) float64 {
	return float64(l.bytesAfter(p.count)) / backlogFactor / float64(l.maxBytes())
}

// add appends an event. It drops old events only if the log is far above its limit. Normal trimming is a replicated
// command, so that members drop the same events even if they have registered different consumers.
func (l *eventLog) add(e storedEvent) {
	l.push(e)
	l.trim(untendedFactor * min(max(l.maxBytes(), defaultLogBytes), math.MaxUint64/untendedFactor))
}

func (l *eventLog) push(e storedEvent) {
	e.total = l.bytesUpTo(l.count()) + uint64(eventOverhead+len(e.key)+len(e.value))
	l.events = append(l.events, e)
}

// surplus returns the sequence number of the last event to drop so that the log shrinks to the given size. Undelivered
// events are never dropped. Neither are the events of the latest command, which no reader has seen yet.
func (l *eventLog) surplus(bytes uint64) (count uint64) {
	if l.bytesAfter(l.dropped.count) <= bytes {
		return l.dropped.count
	}
	needed := l.count()
	for _, p := range l.deliveries {
		needed = min(needed, p.count)
	}
	return l.dropped.count + uint64(sort.Search(int(needed-l.dropped.count), func(i int) bool {
		return l.bytesAfter(l.dropped.count+uint64(i)) <= bytes ||
			l.events[i].index == l.events[len(l.events)-1].index
	}))
}

// trim drops the oldest events until the log fits the given size. It keeps undelivered events, and those of the latest
// command.
func (l *eventLog) trim(bytes uint64) {
	count, before := l.surplus(bytes), l.droppedBytes
	l.dropped, l.droppedBytes, l.events = l.at(count), l.bytesUpTo(count), l.after(count)
	// Reslicing does not free the dropped events. Move the remaining events to a new array each time that another
	// quarter of the size limit has been dropped.
	if part := l.maxBytes()/4 + 1; before/part != l.droppedBytes/part {
		l.events = slices.Clone(l.events)
	}
}

// progressOf returns how many events were sent to the named consumer, and whether the log knows that consumer. An
// unknown consumer starts at the oldest event that the log still has.
func (l *eventLog) progressOf(name string) (progress, bool) {
	if i, begun := l.findDelivery(name); begun {
		return l.deliveries[i], true
	}
	return progress{name, l.dropped.count}, false
}

func (l *eventLog) findDelivery(name string) (int, bool) {
	return slices.BinarySearchFunc(l.deliveries, name, func(p progress, name string) int {
		return strings.Compare(p.name, name)
	})
}

// delivered records that the named consumer, which may be new, has received all events up to upTo. An unknown position
// is ignored, because it refers to events that a restored backup has since replaced.
func (l *eventLog) delivered(name string, upTo position) {
	p, _ := l.progressOf(name)
	if l.has(upTo) {
		p.count = max(p.count, upTo.count)
	}
	i, begun := l.findDelivery(name)
	l.deliveries = slices.Clone(l.deliveries)
	if !begun {
		l.deliveries = slices.Insert(l.deliveries, i, p)
	}
	l.deliveries[i] = p
}

// forget removes the recorded progress of the named consumer, so that the log no longer keeps events for it.
func (l *eventLog) forget(name string) {
	if i, begun := l.findDelivery(name); begun {
		l.deliveries = append([]progress(nil), slices.Concat(l.deliveries[:i], l.deliveries[i+1:])...)
	}
}

// Pin implements [pack.Pinner].
func (l *eventLog) Pin() (least uint64, encode func() []byte) {
	// An encoded event takes at least this many bytes in addition to its key and value.
	const leastOverhead = 4
	pinned := *l
	return l.bytesAfter(l.dropped.count) - uint64(len(l.events))*(eventOverhead-leastOverhead),
		pinned.encode
}

// logVersion is the format version at the start of an encoded [Log]; see docs/internals/FORMAT.md.
const logVersion = 1

func (l *eventLog) encode() []byte {
	b := make([]byte, 0, 64+l.bytesAfter(l.dropped.count)-uint64(len(l.events))*eventOverhead/2)
	for _, n := range [...]uint64{
		logVersion, l.limit, l.dropped.count, l.dropped.stamp, l.droppedBytes, uint64(len(l.deliveries)),
	} {
		b = binary.AppendUvarint(b, n)
	}
	for _, p := range l.deliveries {
		b = binary.AppendUvarint(appendBytes(b, p.name), p.count)
	}
	for i := range l.events {
		e := &l.events[i]
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(e.index)), uint64(e.time))
		b = appendBytes(appendBytes(b, e.key), e.value)
	}
	return b
}

func decodeLog(b []byte) (l eventLog, err error) {
	r := fields{rest: b}
	if version := r.number(); version != logVersion {
		return l, fmt.Errorf("a typed.Log has version %d, and this program reads %d", version, logVersion)
	}
	l.limit, l.dropped, l.droppedBytes = r.number(), position{r.number(), r.number()}, r.number()
	for n := r.number(); n > 0 && !r.short; n-- {
		l.deliveries = append(l.deliveries, progress{string(r.bytes()), r.number()})
	}
	sound := l.dropped.count < 1<<62 && l.droppedBytes < 1<<62
	for sound && len(r.rest) > 0 {
		l.push(storedEvent{index: raft.Index(r.number()), time: int64(r.number()),
			key: string(r.bytes()), value: string(r.bytes())})
	}
	for i, p := range l.deliveries {
		sound = sound && l.dropped.count <= p.count && p.count <= l.count() &&
			(i == 0 || l.deliveries[i-1].name < p.name)
	}
	if r.short || !sound {
		return eventLog{}, errors.New("a typed.Log is damaged")
	}
	return l, nil
}
