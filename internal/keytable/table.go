package keytable

import (
	"bufio"
	"encoding/binary"
	"errors"
	"strings"
	"time"
)

// keyTable stores the idempotency keys of applied commands with their replies, so that a retry is not applied again.
//
// Invariant: the set of keys depends only on the log. It must not depend on local settings or on the replies, whose
// wording may differ between releases. Otherwise members would disagree on which commands are retries.
type keyTable struct {
	keyList
	// numbers maps each key to the sequence number of its record. It may still have some expired keys.
	numbers map[Hash]uint64
	// first is the sequence number of records[0], the oldest unexpired key.
	first uint64
	// indexed is t.records, preceded by the expired records whose keys have yet to be deleted from t.numbers.
	indexed    []Record
	replyBytes uint64
	// droppedBytes is the size of the replies that were sliced off the front of t.replies. They can't be garbage
	// collected until that slice is copied.
	droppedBytes uint64

	// forked is true for the copy that a trial uses; see [keyTable.fork]. Then inherited holds the numbers of the
	// original table, which the copy must not change.
	forked    bool
	inherited map[Hash]uint64
}

// fork returns a table that starts with the keys of t, and whose changes don't affect t. It has no replies, and is valid
// only until t changes. It takes constant time.
func (t *keyTable) fork() keyTable {
	return keyTable{
		keyList: keyList{keep: t.keep, records: t.records}, first: t.first, indexed: t.indexed,
		forked: true, inherited: t.numbers,
	}
}

// numberOf returns the sequence number of a key's record, or false if the key is unknown or has expired.
func (t *keyTable) numberOf(key Hash) (uint64, bool) {
	number, known := t.numbers[key]
	if !known {
		number, known = t.inherited[key]
	}
	return number, known && number >= t.first
}

func (t *keyTable) commandOf(key Hash) (command Hash, known bool) {
	number, known := t.numberOf(key)
	if !known {
		return Hash{}, false
	}
	return t.records[number-t.first].command, true
}

// keyList is the part of a [keyTable] that is saved in snapshots. The elements of its slices are never modified, so a
// shallow copy stays valid while commands continue.
type keyList struct {
	// keep is how long an idempotency key is remembered, in milliseconds. Each command that uses typed.Key sets it from the
	// sender's typed.KeyLimits.
	keep    uint64
	records []Record // the oldest first
	// replies holds the cached replies for the last len(replies) idempotency keys in l.records, in the same order. The
	// replies of older keys were dropped to save memory.
	replies []string
}

// Record identifies one use of an idempotency key.
type Record struct {
	key, command Hash
	// at is the time of the command's log entry, in Unix milliseconds.
	at int64
}

// sweepKeys limits how many expired idempotency keys each command deletes. Deleting a million at once would block every
// member for most of a second. The cleanup keeps up, because a command adds only one key.
const sweepKeys = 64

// expire forgets the keys whose time has passed.
func (t *keyTable) expire(now int64) {
	n := 0
	for n < len(t.records) && now > t.records[n].at && uint64(now-t.records[n].at) > t.keep {
		n++
	}
	if n == len(t.records) {
		// All keys have expired. Reset the table to free its memory.
		*t = keyTable{keyList: keyList{keep: t.keep}, forked: t.forked}
		return
	}
	t.records, t.first = t.records[n:], t.first+uint64(n)
	t.dropReplies(func() bool { return len(t.replies) > len(t.records) })
	if t.forked {
		// Delete nothing, so that a trial can go back to an earlier copy of this struct.
		return
	}

	swept := min(len(t.indexed)-len(t.records), sweepKeys)
	for _, r := range t.indexed[:swept] {
		// Delete the expired key from the index, unless a newer command has used the same key since.
		if t.numbers[r.key] < t.first {
			delete(t.numbers, r.key)
		}
	}
	t.indexed = t.indexed[swept:]
}

// dropReplies drops the oldest cached replies while tooMany returns true. It can't free them by clearing the slice's
// elements, because a snapshot may share the backing array. Instead, it moves the remaining replies to a new array once
// enough bytes were dropped.
func (t *keyTable) dropReplies(tooMany func() bool) {
	for tooMany() {
		size := uint64(len(t.replies[0]))
		t.replies, t.replyBytes, t.droppedBytes = t.replies[1:], t.replyBytes-size, t.droppedBytes+size
	}
	if t.droppedBytes > t.replyBytes/4 {
		t.replies, t.droppedBytes = append([]string(nil), t.replies...), 0
	}
}

// refuseIfFull returns an error reply if the table has no room for another idempotency key, and otherwise nil.
func (t *keyTable) refuseIfFull(now int64, l Limits) []byte {
	if uint64(len(t.records)) < l.Keys {
		return nil
	}
	wait := time.Duration(max(t.fewerAt(l.Keys)-now, 0)) * time.Millisecond
	return textReply(ReplyFull, "the group has %d keys of the last %v: change typed.KeyLimits, or%s%v",
		len(t.records), l.KeepFor(), beforeWait, wait)
}

// recall returns the reply for a command whose idempotency key was used before. It returns nil if the key is new or has
// expired.
func (t *keyTable) recall(key, command Hash) []byte {
	number, known := t.numberOf(key)
	if !known {
		return nil
	}
	i := int(number - t.first)
	if t.records[i].command != command {
		return []byte{ReplyReused}
	}
	i -= len(t.records) - len(t.replies)
	if i < 0 {
		return textReply(ReplyLost, "later results needed the room, see typed.KeyLimits")
	}
	return []byte(t.replies[i])
}

// fewerAt returns the time, in Unix milliseconds, at which enough keys will have expired to leave fewer than n. It
// returns 0 if the table already has fewer than n keys.
func (t *keyTable) fewerAt(n uint64) int64 {
	if n == 0 || uint64(len(t.records)) < n {
		return 0
	}
	return t.records[len(t.records)-int(n)].at + int64(t.keep) + 1
}

// add stores an idempotency key and its command's reply. The reply is empty when loading a snapshot that no longer has
// it.
func (t *keyTable) add(r Record, reply string) {
	if t.numbers == nil {
		t.numbers = map[Hash]uint64{}
	}
	t.numbers[r.key] = t.first + uint64(len(t.records))
	t.indexed = append(t.indexed, r)
	t.records = t.indexed[len(t.indexed)-len(t.records)-1:]
	if reply != "" {
		t.replies = append(t.replies, reply)
		t.replyBytes += uint64(len(reply))
	}
}

// trim drops the oldest cached replies until their total size is at most l.ResultBytes.
func (t *keyTable) trim(l Limits) {
	t.dropReplies(func() bool { return t.replyBytes > l.ResultBytes })
}

// write encodes the idempotency keys and their replies to w. Write errors surface when the caller flushes w.
func (l keyList) write(w *bufio.Writer) {
	b := binary.AppendUvarint(binary.AppendUvarint(nil, l.keep), uint64(len(l.records)))
	_, _ = w.Write(b)
	for i, r := range l.records {
		reply := ""
		if j := i - (len(l.records) - len(l.replies)); j >= 0 {
			reply = l.replies[j]
		}
		b = append(append(b[:0], r.key[:]...), r.command[:]...)
		b = binary.LittleEndian.AppendUint64(b, uint64(r.at))
		b = append(binary.AppendUvarint(b, uint64(len(reply))), reply...)
		if _, err := w.Write(b); err != nil {
			return
		}
	}
}

func readKeys(r *bufio.Reader) (t keyTable, err error) {
	if t.keep, err = binary.ReadUvarint(r); err != nil {
		return t, err
	}
	count, err := binary.ReadUvarint(r)
	for ; err == nil && count > 0; count-- {
		err = t.readRecord(r)
	}
	return t, err
}

func (t *keyTable) readRecord(r *bufio.Reader) error {
	const size = len(Hash{})
	b, err := r.Peek(2*size + 8)
	if err != nil {
		return err
	}
	record := Record{Hash(b), Hash(b[size:]), int64(binary.LittleEndian.Uint64(b[2*size:]))}
	_, _ = r.Discard(len(b))
	n, err := binary.ReadUvarint(r)
	// Don't preallocate n bytes for the reply, because a corrupt snapshot could claim a huge length.
	var reply strings.Builder
	for err == nil && n > 0 {
		b, err = r.Peek(int(min(n, uint64(r.Size()))))
		reply.Write(b)
		_, _ = r.Discard(len(b))
		n -= uint64(len(b))
	}
	if err != nil {
		return err
	}
	if _, twice := t.numbers[record.key]; twice || (reply.Len() == 0 && len(t.replies) > 0) {
		return errors.New("its keys are inconsistent")
	}
	t.add(record, reply.String())
	return nil
}
