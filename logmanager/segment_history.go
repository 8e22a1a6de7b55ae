package logmanager

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/raft"
)

// This file reads segments one by one, for the archive. Unlike the replay at a start, that tolerates missing segments and
// batches.

// errEnough ends eachBatch early.
var errEnough = errors.New("no more batches are needed")

// openSealed opens a segment for reading, and checks its header. The caller closes the file.
func (s *stream) openSealed(number uint64, name string) (_ *segment, err error) {
	seg := &segment{number: number, name: name}
	if seg.file, err = s.files.OpenRead(name); err != nil {
		return nil, storageError("open "+name, err)
	}
	var head []byte
	if seg.size, err = seg.file.Size(); err == nil {
		head, err = (&window{segment: seg}).read(0, int(min(seg.size, segmentHead)))
	}
	if err == nil {
		err = seg.readHead(head, s.owner, s.dialect.version)
	}
	if err != nil {
		return nil, errors.Join(err, seg.file.Close())
	}
	return seg, nil
}

// eachBatch calls visit for the batches of a segment from an offset on. The payload has its padding, is not verified, and is
// valid until visit returns.
func eachBatch(seg *segment, at int64, visit func(at int64, h *batch, payload []byte) error) error {
	w := window{minRead: scanBytes, segment: seg}
	for h := new(batch); ; at += batchHead + h.padded() {
		valid, err := w.head(h, at)
		if err != nil {
			return err
		}
		if !valid {
			break
		}
		payload, err := w.read(at+batchHead, int(h.padded()))
		if err == nil {
			err = visit(at, h, payload)
		}
		if err != nil {
			return err
		}
	}
	end, err := w.lastNonZero(at)
	if err == nil && end > at {
		err = corrupt(seg.name, at, "the head of a batch is damaged")
	}
	return err
}

// isCopy reports whether a batch has only entries that [Shared.Reclaim] has copied.
func isCopy(payload []byte) bool {
	_, kind, _ := recordSize(payload)
	return kind == recordMove || kind == recordMoveMore
}

// historySource implements [logarchive.Source] for a log that is not being written.
type historySource struct{ log *Shared }

// Number implements [logarchive.Source].
func (s historySource) Number(id raft.GroupID) uint32 {
	if g := s.log.byID[id]; g != nil {
		return g.number
	}
	return 0
}

// Replay implements [logarchive.Source].
func (s historySource) Replay(id raft.GroupID, replica uint32, first, last uint64, h *logarchive.History) {
	g := &sharedGroup{id: id}
	g.number = replica
	var numbers []uint64
	for _, f := range s.log.archive.Files() {
		numbers = append(numbers, f.Segment)
	}
	for _, seg := range s.log.segments {
		numbers = append(numbers, seg.number)
	}
	for _, number := range numbers {
		if number < first || number > last {
			continue
		}
		r := historyReplay{group: g, history: h}
		if err := s.eachRecord(logarchive.Place{Segment: number, Offset: segmentHead, Number: replica}, r.apply, h.Interrupt); err != nil {
			h.Interrupt(err)
		}
	}
}

// Entries implements [logarchive.Source].
func (s historySource) Entries(from logarchive.Place, visit func(*raft.Entry) bool) error {
	err := s.eachRecord(from, func(_ logarchive.Place, kind byte, record []byte) error {
		if !isEntry(kind) {
			return nil
		}
		// A state machine may keep the entry's data.
		e, _, err := raft.DecodeFrame(slices.Clone(record))
		if err == nil && !visit(&e) {
			err = errEnough
		}
		return err
	}, func(error) {})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// Verify implements [logarchive.Source].
func (s historySource) Verify(f logarchive.File) error {
	seg, err := s.log.openSealed(f.Segment, path.Join(s.log.dir, f.Name()))
	if err != nil {
		return err
	}
	defer seg.file.Close()
	return eachBatch(seg, segmentHead, func(at int64, h *batch, payload []byte) error {
		if raft.Checksum(payload) != h.sum {
			return corrupt(seg.name, at, fmt.Sprintf("batch %d is damaged", h.sequence))
		}
		return nil
	})
}

// eachRecord calls visit for the records of one segment that are in its checkpoint or have the place's number. It calls
// damaged for each such batch that it has to skip.
func (s historySource) eachRecord(
	from logarchive.Place, visit func(at logarchive.Place, kind byte, record []byte) error, damaged func(error),
) error {
	name := segmentName(from.Segment) + segmentSuffix
	for _, f := range s.log.archive.Files() {
		if f.Segment == from.Segment {
			name = f.Name()
		}
	}
	seg, err := s.log.openSealed(from.Segment, path.Join(s.log.dir, name))
	if err != nil {
		return err
	}
	defer seg.file.Close()
	// The rest of the last segment may be a torn write, or old data of a recycled file.
	if seg.number == s.log.last().number {
		seg.size = s.log.end
	}
	return eachBatch(seg, from.Offset, func(at int64, h *batch, payload []byte) error {
		switch {
		case h.group != from.Number && at != segmentHead:
			return nil
		case raft.Checksum(payload) != h.sum:
			damaged(corrupt(seg.name, at, fmt.Sprintf("batch %d is damaged", h.sequence)))
			return nil
		case isCopy(payload):
			return nil
		}
		for range h.records {
			n, kind, ok := recordSize(payload)
			if !ok {
				return corrupt(seg.name, at, errBadRecord.Error())
			}
			if err := visit(logarchive.Place{Segment: seg.number, Offset: at, Number: from.Number}, kind, payload[:n]); err != nil {
				return err
			}
			payload = payload[n:]
		}
		return nil
	})
}

// historyReplay reports one segment's records of a group to its history.
type historyReplay struct {
	group   *sharedGroup
	history *logarchive.History
	// isNamed is set once the segment has shown that the group's number belongs to the group, and not to a removed one.
	isNamed bool
}

func (r *historyReplay) apply(at logarchive.Place, kind byte, record []byte) error {
	h, body := r.history, record[recordHead:]
	switch {
	case kind == recordState:
		if id, said, ok := decodeState(body); ok && id == r.group.id && said.number == r.group.number {
			r.isNamed = true
			h.ContinueAfter(said.last)
			h.Compacted(said.base.Index)
		}
	case kind == recordGroup:
		_, id, _ := decodeGroup(body)
		r.isNamed = id == r.group.id
		h.ContinueAfter(raft.LogID{})
	case !r.isNamed:
	case kind == recordReset || kind == recordCut:
		id, ok := decodeID(body)
		if !ok {
			return errBadRecord
		}
		h.ContinueAfter(id)
	case kind == recordTruncate:
		from, ok := decodeTruncate(body)
		if !ok || from == 0 {
			return errBadRecord
		}
		h.Truncate(from - 1)
	case isEntry(kind):
		e, _, err := raft.DecodeFrame(record)
		if err != nil {
			return err
		}
		h.Append(&e, at)
	}
	return nil
}
