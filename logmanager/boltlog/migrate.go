package boltlog

import (
	"bytes"
	"encoding/binary"
	"errors"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/raft"
)

// These buckets exist only in format version 1. Both are keyed by group ID, and each value begins with a checksum of
// its remaining bytes.
var (
	// hardBucket stores each group's hard state: the term (8 bytes), followed by the vote.
	hardBucket = []byte("hard")
	// baseBucket stores the term and index (8 bytes each) of the entry before each group's first entry. A group appears
	// in it only after its log was compacted or reset.
	baseBucket = []byte("base")
)

// migrate turns a file of version 1 into one of version 2. It verifies the entries and leaves them
// in place, so it needs only a few pages of space.
//
// The migration is a single transaction, so after a crash or an error the file is entirely in one version.
func migrate(tx *bbolt.Tx) error {
	if tx.Bucket(hardBucket) == nil || tx.Bucket(baseBucket) == nil ||
		tx.Bucket(groupsBucket) != nil {
		return damage("the buckets are not those of format version 1")
	}
	records, err := recordsOfVersion1(tx)
	if err != nil {
		return err
	}
	if err := addRecordBucket(tx); err != nil {
		return err
	}
	if err := writeRecords(tx, records); err != nil {
		return err
	}
	for group := range records {
		if _, _, err := loadGroup(tx, group); err != nil {
			return err
		}
	}
	return errors.Join(tx.DeleteBucket(hardBucket), tx.DeleteBucket(baseBucket))
}

// recordsOfVersion1 reads each group's hard state and log bounds from a file of format version 1.
func recordsOfVersion1(tx *bbolt.Tx) (map[raft.GroupID]*record, error) {
	records := map[raft.GroupID]*record{}
	err := tx.ForEach(func(name []byte, _ *bbolt.Bucket) (err error) {
		if id, ok := bytes.CutPrefix(name, logBucket("")); ok {
			records[raft.GroupID(id)], err = recordOfVersion1(tx, raft.GroupID(id))
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	// Check that every group with stored metadata also has a bucket of entries. Format version 1 always created that
	// bucket, so its absence means corruption.
	hasLog := func(group, _ []byte) error {
		if records[raft.GroupID(group)] == nil {
			return damage("group %q has no bucket of entries", group)
		}
		return nil
	}
	return records, errors.Join(tx.Bucket(hardBucket).ForEach(hasLog),
		tx.Bucket(baseBucket).ForEach(hasLog))
}

func recordOfVersion1(tx *bbolt.Tx, group raft.GroupID) (*record, error) {
	r, err := decodeVersion1(group, tx.Bucket(hardBucket).Get([]byte(group)),
		tx.Bucket(baseBucket).Get([]byte(group)))
	if err != nil {
		return nil, err
	}
	return r, tx.Bucket(logBucket(group)).ForEach(func(k, v []byte) error {
		if len(k) != 8 || len(v) < raft.MinFrame {
			return damage("group %s has no entry at key %x", group, k)
		}
		index := raft.Index(binary.BigEndian.Uint64(k))
		r.first, r.sum = min(r.first, index), r.sum+frameSum(v)
		if index <= r.base.Index {
			return nil // the entry is compacted, but has not been deleted yet
		}
		e, err := decode(group, index, k, v)
		r.last = e.ID()
		return err
	})
}

// decodeVersion1 decodes a group's hard state and last compacted entry (base) from format version 1. An argument is nil
// if that value was never stored. The result describes an empty log; the caller adds the entries.
func decodeVersion1(group raft.GroupID, hard, base []byte) (*record, error) {
	sound := func(b []byte, least, most int) bool {
		return b == nil || (len(b) >= least && len(b) <= most &&
			raft.Checksum(b[4:]) == binary.LittleEndian.Uint32(b))
	}
	if !sound(hard, 12, 12+raft.MaxIDBytes) || !sound(base, 20, 20) {
		return nil, damage("the hard state or the base of group %s has the wrong checksum", group)
	}
	r := &record{}
	if hard != nil {
		r.hard.Term = raft.Term(binary.LittleEndian.Uint64(hard[4:]))
		r.hard.Vote = raft.PeerID(hard[12:])
	}
	if base != nil {
		r.base.Term = raft.Term(binary.LittleEndian.Uint64(base[4:]))
		r.base.Index = raft.Index(binary.LittleEndian.Uint64(base[12:]))
	}
	r.last, r.first = r.base, r.base.Index+1
	return r, nil
}
