package datadir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// A member or a Host saves the outdated addresses with which its members have served in this file. See docs/internals/FORMAT.md.
const (
	servedFile  = "served-addresses"
	servedMagic = "JRA1"
	// maxServedBytes is well above the size for the most groups that a Host can run.
	maxServedBytes = 1 << 30
)

// ServedAddresses has the record of each group that has one.
type ServedAddresses map[raft.GroupID]core.Served

// SaveServed atomically replaces the stored records.
func (d Dir) SaveServed(all ServedAddresses) error {
	return d.replaceFile(servedFile, encodeServed(all))
}

// LoadServed returns the records that [Dir.SaveServed] last stored, or nil if there are none.
func (d Dir) LoadServed() (ServedAddresses, error) {
	return d.loadFile(servedFile, maxServedBytes, decodeServed)
}

func encodeServed(all ServedAddresses) []byte {
	b := []byte(servedMagic)
	for _, group := range slices.Sorted(maps.Keys(all)) {
		s, flags := all[group], byte(0)
		if s.IsTransportAddr {
			flags = 1
		}
		b = append(b, flags)
		for _, text := range []string{string(group), s.Stored, s.Given} {
			b = binary.LittleEndian.AppendUint32(b, uint32(len(text)))
			b = append(b, text...)
		}
	}
	return binary.LittleEndian.AppendUint32(b, raft.Checksum(b))
}

func decodeServed(b []byte) (ServedAddresses, error) {
	all := ServedAddresses{}
	rest := bytes.TrimPrefix(b, []byte(servedMagic))
	nextText := func() string {
		if len(rest) < 4 {
			return ""
		}
		end := min(4+uint64(binary.LittleEndian.Uint32(rest)), uint64(len(rest)))
		text := string(rest[4:end])
		rest = rest[end:]
		return text
	}
	for len(rest) > 4 { // the checksum remains
		flags := rest[0]
		rest = rest[1:]
		group := raft.GroupID(nextText())
		all[group] = core.Served{Stored: nextText(), Given: nextText(), IsTransportAddr: flags == 1}
	}
	// Encoding the result again checks the magic, the lengths and the checksum.
	if !bytes.Equal(b, encodeServed(all)) {
		return nil, errors.New("the file is damaged, or has the format of a later release")
	}
	return all, nil
}
