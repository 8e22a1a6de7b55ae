// Package keytable stores the idempotency keys of a group with their replies, so that a retry is not applied again.
//
// For each command, call [Store.Advance]. If the command has a key, then call [Store.Answer], and if that returns nil,
// run the command and call [Store.Add]. A Store has no lock and no clock: its content depends only on the log.
package keytable

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"math/bits"
	"slices"
	"time"
)

// Store holds all idempotency keys of a group.
//
// A [keyTable] is a FIFO queue, so all its keys must have the same retention time. The store therefore has one table
// for keys from typed.Key, and one for each rounded retention time of keys from typed.ExpiringKey. The size limits apply to the
// two kinds separately, so that neither can crowd out the other.
type Store struct {
	ordinary keyTable
	// expiring holds the keys from typed.ExpiringKey, in one table for each retention time, sorted from shortest to
	// longest. Empty tables are removed.
	expiring []keyTable
	// usesExpiry is true once a command with an typed.ExpiringKey has been applied. It is part of the stored state.
	usesExpiry bool
}

// These constants bound how long an typed.ExpiringKey is remembered, in milliseconds. A key that outlasts longestLifetime
// is treated as a plain typed.Key.
const (
	shortestLifetime = 8 * 1000
	longestLifetime  = 3584 * 1000
)

// roundLifetime rounds the retention time of an idempotency key up to 8, 10, 12, 14, 16, 20, ... seconds (three
// significant bits). The argument and the result are in milliseconds.
//
// Each distinct retention time needs its own table of keys. With rounding there are at most 36 tables, but a key may be
// kept up to 25% longer. The rounding is part of the stored format, and must not change.
func roundLifetime(millis uint64) uint64 {
	seconds := (max(millis, shortestLifetime) + 999) / 1000
	step := uint64(1) << (bits.Len64(seconds) - 3)
	return (seconds + step - 1) / step * step * 1000
}

// lifetime returns the milliseconds until c's idempotency key expires, rounded up. It returns 0 if the expiry is
// missing or too far away. Such a key is stored as a plain typed.Key.
func lifetime(c *Call, now int64) uint64 {
	if c.Expires == 0 || c.Expires-now > longestLifetime {
		return 0
	}
	return roundLifetime(uint64(c.Expires - now))
}

// Fork returns a store for a trial, whose changes don't affect s. It has no replies, and is valid only until s changes.
func (s *Store) Fork() Store {
	f := Store{ordinary: s.ordinary.fork(), usesExpiry: s.usesExpiry}
	for i := range s.expiring {
		f.expiring = append(f.expiring, s.expiring[i].fork())
	}
	return f
}

// Mark returns a value that can be assigned to a fork, to undo the calls of Advance and Answer that follow.
func (s *Store) Mark() Store {
	mark := *s
	mark.expiring = slices.Clone(s.expiring)
	return mark
}

// UsesExpiry reports whether a command with a typed.ExpiringKey has ever been applied.
func (s *Store) UsesExpiry() bool { return s.usesExpiry }

// NewRecord returns the record of a command whose entry has the given time in Unix milliseconds.
func NewRecord(key, command Hash, now int64) Record { return Record{key, command, now} }

// Advance removes expired idempotency keys before the command c is applied. It first adopts the retention time that c
// carries, if any.
func (s *Store) Advance(c *Call, now int64) {
	if c.Keyed {
		s.ordinary.keep = c.Limits.Keep
	}
	s.usesExpiry = s.usesExpiry || c.Expires != 0
	s.ordinary.expire(now)
	for i := len(s.expiring) - 1; i >= 0; i-- {
		s.expiring[i].expire(now)
		if len(s.expiring[i].records) == 0 {
			s.expiring = slices.Delete(s.expiring, i, i+1)
		}
	}
}

// Recall returns the stored reply for an idempotency key, or nil if the key is unknown. Keys are filed by their
// remaining lifetime at first use, which a retry does not reveal, so it searches all tables.
func (s *Store) Recall(key, command Hash) []byte {
	for i := range s.expiring {
		if reply := s.expiring[i].recall(key, command); reply != nil {
			return reply
		}
	}
	return s.ordinary.recall(key, command)
}

// CommandOf returns the hash of the command that has used an idempotency key, or false if the key is unknown.
func (s *Store) CommandOf(key Hash) (command Hash, known bool) {
	for i := range s.expiring {
		if command, known = s.expiring[i].commandOf(key); known {
			return command, true
		}
	}
	return s.ordinary.commandOf(key)
}

// Answer returns nil if a command with an idempotency key should run. Otherwise it returns the reply to give instead,
// such as the stored result for a retry, or a rejection because the key has expired or the store is full.
func (s *Store) Answer(c *Call, r Record) []byte {
	if reply := s.Recall(r.key, r.command); reply != nil {
		return reply
	}
	switch {
	case c.ExpiryOmitted && s.usesExpiry:
		// Ask the sender to resend with the idempotency key's expiry time. Without it, a retry that arrives after the
		// key is forgotten would run a second time.
		return []byte{ReplyNeedsExpiry}
	case c.Expires != 0 && r.at > c.Expires:
		return binary.AppendUvarint([]byte{ReplyExpired}, uint64(r.at))
	case lifetime(c, r.at) == 0:
		return s.ordinary.refuseIfFull(r.at, c.Limits)
	case s.expiringCount() < c.Limits.Keys:
		return nil
	}
	wait := time.Duration(max(s.fewerExpiringAt(c.Limits.Keys)-r.at, 0)) * time.Millisecond
	return textReply(ReplyFull, "the group has %d keys that expire early: change typed.KeyLimits, or%s%v",
		s.expiringCount(), beforeWait, wait)
}

// Add stores the idempotency key and the reply of an applied command. It then drops the oldest replies if their total
// size exceeds the limit.
func (s *Store) Add(c *Call, r Record, reply string) {
	keep := lifetime(c, r.at)
	if keep == 0 {
		s.ordinary.add(r, reply)
		s.ordinary.trim(c.Limits)
		return
	}
	i, found := slices.BinarySearchFunc(s.expiring, keep, func(t keyTable, keep uint64) int { return cmp.Compare(t.keep, keep) })
	if !found {
		s.expiring = slices.Insert(s.expiring, i, keyTable{keyList: keyList{keep: keep}})
	}
	s.expiring[i].add(r, reply)
	s.trimExpiring(c.Limits.ResultBytes)
}

// trimExpiring drops the oldest replies cached for an typed.ExpiringKey, until the remaining ones take at most limit bytes.
func (s *Store) trimExpiring(limit uint64) {
	for {
		var total uint64
		var oldest *keyTable
		for i := range s.expiring {
			t := &s.expiring[i]
			total += t.replyBytes
			if len(t.replies) > 0 && (oldest == nil || t.oldestReplyAt() < oldest.oldestReplyAt()) {
				oldest = t
			}
		}
		if total <= limit {
			return
		}
		count := len(oldest.replies)
		oldest.dropReplies(func() bool { return len(oldest.replies) == count })
	}
}

// oldestReplyAt returns the time of the oldest cached reply. There must be one.
func (t *keyTable) oldestReplyAt() int64 { return t.records[len(t.records)-len(t.replies)].at }

func (s *Store) expiringCount() (count uint64) {
	for i := range s.expiring {
		count += uint64(len(s.expiring[i].records))
	}
	return count
}

// fewerExpiringAt returns a time, in Unix milliseconds, by which fewer than n expiring idempotency keys will remain if
// none are added. It returns 0 if there are fewer already.
func (s *Store) fewerExpiringAt(n uint64) int64 {
	count := s.expiringCount()
	if n == 0 || count < n {
		return 0
	}
	var at int64
	for i := range s.expiring {
		at = max(at, s.expiring[i].fewerAt(1))
	}
	// Tighten the estimate: expirations in a single table may bring the number of keys below n sooner.
	for i := range s.expiring {
		t := &s.expiring[i]
		if others := count - uint64(len(t.records)); others < n {
			at = min(at, t.fewerAt(n-others))
		}
	}
	return at
}

// Saved is a snapshot of a group's idempotency keys. lists[0] has the plain keys, and the other lists have the
// expiring ones.
type Saved struct {
	lists      []keyList
	usesExpiry bool
}

// Save returns a snapshot of the keys, without copying them. It stays valid while s changes.
func (s *Store) Save() Saved {
	saved := Saved{[]keyList{s.ordinary.keyList}, s.usesExpiry}
	for i := range s.expiring {
		saved.lists = append(saved.lists, s.expiring[i].keyList)
	}
	return saved
}

// Bytes estimates how much [Saved.Write] would write.
func (s *Store) Bytes() (total int) {
	const recordBytes = 2*len(Hash{}) + 8 + 2
	for _, t := range append([]keyTable{s.ordinary}, s.expiring...) {
		total += len(t.records)*recordBytes + int(t.replyBytes)
	}
	return total
}

// DropReplies removes the stored replies from the snapshot.
func (s Saved) DropReplies() {
	for i := range s.lists {
		s.lists[i].replies = nil
	}
}

// Write encodes all idempotency keys to w. Write errors surface when the caller flushes w.
func (s Saved) Write(w *bufio.Writer) {
	s.lists[0].write(w)
	if !s.usesExpiry {
		return
	}
	_, _ = w.Write(binary.AppendUvarint(nil, uint64(len(s.lists)-1)))
	for _, l := range s.lists[1:] {
		l.write(w)
	}
}

// Read reads the idempotency keys that [Saved.Write] has written. usesExpiry is [Store.UsesExpiry] of the saved store.
func Read(r *bufio.Reader, usesExpiry bool) (s Store, err error) {
	s.usesExpiry = usesExpiry
	if s.ordinary, err = readKeys(r); err != nil || !s.usesExpiry {
		return s, err
	}
	count, err := binary.ReadUvarint(r)
	for previous := uint64(0); err == nil && count > 0; count-- {
		t, err := readKeys(r)
		if err != nil {
			return s, err
		}
		if t.keep <= previous || t.keep > longestLifetime || t.keep != roundLifetime(t.keep) || len(t.records) == 0 {
			return s, errors.New("its expiring keys are inconsistent")
		}
		s.expiring, previous = append(s.expiring, t), t.keep
	}
	return s, err
}
