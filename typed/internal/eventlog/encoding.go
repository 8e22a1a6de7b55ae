package eventlog

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// Pin implements [pack.Pinner].
func (l *Log) Pin() (least uint64, encode func() []byte) {
	// An encoded event takes at least this many bytes in addition to its key and value.
	const leastOverhead = 4
	pinned := *l
	return l.bytesAfter(l.dropped.count) - uint64(len(l.events))*(EventOverhead-leastOverhead),
		pinned.Encode
}

// logVersion is the format version at the start of an encoded typed.Log; see docs/internals/FORMAT.md.
const logVersion = 1

// Encode returns the log as a snapshot stores it.
func (l *Log) Encode() []byte {
	b := make([]byte, 0, 64+l.bytesAfter(l.dropped.count)-uint64(len(l.events))*EventOverhead/2)
	for _, n := range [...]uint64{
		logVersion, l.limit, l.dropped.count, l.dropped.stamp, l.droppedBytes, uint64(len(l.deliveries)),
	} {
		b = binary.AppendUvarint(b, n)
	}
	for _, p := range l.deliveries {
		b = binary.AppendUvarint(wire.AppendBytes(b, p.name), p.count)
	}
	for i := range l.events {
		e := &l.events[i]
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(e.index)), uint64(e.time))
		b = wire.AppendBytes(wire.AppendBytes(b, e.key), e.value)
	}
	return b
}

// Decode is the inverse of typed.Log.Encode.
func Decode(b []byte) (l Log, err error) {
	r := wire.NewReader(b)
	if version := r.Number(); version != logVersion {
		return l, fmt.Errorf("a typed.Log has version %d, and this program reads %d", version, logVersion)
	}
	l.limit, l.dropped, l.droppedBytes = r.Number(), Position{r.Number(), r.Number()}, r.Number()
	for n := r.Number(); n > 0 && !r.IsShort(); n-- {
		l.deliveries = append(l.deliveries, progress{string(r.Bytes()), r.Number()})
	}
	sound := l.dropped.count < 1<<62 && l.droppedBytes < 1<<62
	for sound && len(r.Rest()) > 0 {
		l.push(storedEvent{index: raft.Index(r.Number()), time: int64(r.Number()),
			key: string(r.Bytes()), value: string(r.Bytes())})
	}
	for i, p := range l.deliveries {
		sound = sound && l.dropped.count <= p.count && p.count <= l.count() &&
			(i == 0 || l.deliveries[i-1].name < p.name)
	}
	if r.IsShort() || !sound {
		return Log{}, errors.New("a typed.Log is damaged")
	}
	return l, nil
}

// Check verifies that every event in l can be decoded as the named type, which o describes.
func (l *Log) Check(o *pack.Outline, name []byte) error {
	var value []byte
	for i := range l.events {
		value = append(value[:0], l.events[i].value...)
		if err := o.Check(name, value); err != nil {
			return fmt.Errorf("event %d, of entry %d: %w", l.dropped.count+uint64(i)+1, l.events[i].index, err)
		}
	}
	return nil
}
