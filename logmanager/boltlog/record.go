package boltlog

import (
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/raft"
)

// record is a group's hard state and log bounds. They are stored under one key, so that neither can be lost alone. Any
// mismatch between the record and the stored entries counts as corruption.
type record struct {
	hard raft.HardState
	base raft.LogID // the entry before the log's first entry
	last raft.LogID // equal to base if there is no entry
	// first is the lowest index that is physically stored. It may belong to a compacted entry, because those are
	// deleted lazily.
	first raft.Index
	sum   uint64 // the sum of the checksums of all entries in the bucket
}

// recordHead is the size of a record's fixed part: a 4-byte checksum and seven uint64s.
const recordHead = 60

func (r *record) encode() []byte {
	b := make([]byte, 4, recordHead+raft.MaxVoteBytes)
	for _, n := range []uint64{uint64(r.hard.Term), uint64(r.base.Term), uint64(r.base.Index),
		uint64(r.last.Term), uint64(r.last.Index), uint64(r.first), r.sum} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	b = r.hard.AppendVote(b)
	binary.LittleEndian.PutUint32(b, raft.Checksum(b[4:]))
	return b
}

func decodeRecord(group raft.GroupID, b []byte) (*record, error) {
	if len(b) < recordHead || raft.Checksum(b[4:]) != binary.LittleEndian.Uint32(b) {
		return nil, damage("the record of group %s has the wrong checksum", group)
	}
	n := func(i int) uint64 { return binary.LittleEndian.Uint64(b[4+8*i:]) }
	hard := raft.HardState{Term: raft.Term(n(0))}
	hard.SetVote(b[recordHead:])
	return &record{
		hard:  hard,
		base:  raft.LogID{Term: raft.Term(n(1)), Index: raft.Index(n(2))},
		last:  raft.LogID{Term: raft.Term(n(3)), Index: raft.Index(n(4))},
		first: raft.Index(n(5)), sum: n(6),
	}, nil
}

// readRecord returns a group's record, or the record of an empty log if the group is unknown.
func readRecord(tx *bbolt.Tx, group raft.GroupID) (*record, error) {
	b := tx.Bucket(groupsBucket).Get([]byte(group))
	if b == nil {
		return &record{first: 1}, nil
	}
	return decodeRecord(group, b)
}

// groupSum returns the checksum of a group's ID and metadata record. The file stores the total of these checksums, to
// detect a missing or outdated record.
func groupSum(group, record []byte) uint64 {
	if record == nil {
		return 0
	}
	return uint64(raft.Checksum(append(append([]byte{byte(len(group))}, group...), record...)))
}

// writeRecords stores the metadata records of the changed groups, and updates the stored total of all records'
// checksums.
func writeRecords(tx *bbolt.Tx, changed map[raft.GroupID]*record) error {
	groups, meta := tx.Bucket(groupsBucket), tx.Bucket(metaBucket)
	sum, err := readSum(meta)
	if err != nil {
		return err
	}
	for group, r := range changed {
		key, b := []byte(group), r.encode()
		sum += groupSum(key, b) - groupSum(key, groups.Get(key))
		if err := groups.Put(key, b); err != nil {
			return err
		}
	}
	return putSum(meta, sum)
}

func putSum(meta *bbolt.Bucket, sum uint64) error {
	b := binary.LittleEndian.AppendUint64(make([]byte, 4), sum)
	binary.LittleEndian.PutUint32(b, raft.Checksum(b[4:]))
	return meta.Put(sumKey, b)
}

func readSum(meta *bbolt.Bucket) (uint64, error) {
	b := meta.Get(sumKey)
	if len(b) != 12 || raft.Checksum(b[4:]) != binary.LittleEndian.Uint32(b) {
		return 0, damage("the sum of all groups has the wrong checksum")
	}
	return binary.LittleEndian.Uint64(b[4:]), nil
}

// checkRecords uses the stored sum of checksums to verify that no group's record is missing or outdated.
func checkRecords(tx *bbolt.Tx) error {
	want, err := readSum(tx.Bucket(metaBucket))
	if err != nil {
		return err
	}
	sum := uint64(0)
	err = tx.Bucket(groupsBucket).ForEach(func(group, b []byte) error {
		sum += groupSum(group, b)
		_, err := decodeRecord(raft.GroupID(group), b)
		return err
	})
	if err == nil && sum != want {
		err = errors.New("a group is missing, or has an older record")
		return fmt.Errorf("%w: %w", raft.ErrCorrupt, err)
	}
	return err
}
