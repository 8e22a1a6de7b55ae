package logarchive

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// IndexName is the file that has what a restarted member must know about the archived segments. "inspect" needs it only
// to find the replicas that have moved away.
const IndexName = "archive-index"

// indexMagic ends with the format's version.
const indexMagic = "JRAFTAX1"

// index is the content of the file [IndexName].
type index struct {
	// FirstLive is the oldest segment of the live log.
	FirstLive uint64 `json:"first_live"`
	// Unbroken is the oldest segment from which on all segments exist, and all events are known.
	Unbroken uint64 `json:"unbroken"`
	// Events has each group's events, oldest first.
	Events   map[raft.GroupID][]event `json:"events"`
	Removals []removal                `json:"removals,omitempty"`
	// LostUntil is the last timestamp before the segment Unbroken, or zero if it is unknown.
	LostUntil time.Time `json:"lost_until,omitzero"`
}

// lose records that a segment is gone or damaged.
func (x *index) lose(f File) {
	if f.Segment >= x.Unbroken {
		x.Unbroken, x.LostUntil = f.Segment+1, f.To
	}
	x.dropEvents(func(e event) bool { return e.Segment < x.Unbroken })
}

func (x *index) dropEvents(drop func(event) bool) {
	for group, events := range x.Events { // order: the groups are independent
		x.Events[group] = slices.DeleteFunc(events, drop)
		if len(x.Events[group]) == 0 {
			delete(x.Events, group)
		}
	}
}

func (x *index) encode() []byte {
	body, _ := json.Marshal(x) // can't fail, because timestamps of entries have years with four digits
	return append(binary.LittleEndian.AppendUint32([]byte(indexMagic), raft.Checksum(body)), body...)
}

func decodeIndex(b []byte) (x index, ok bool) {
	b, ok = bytes.CutPrefix(b, []byte(indexMagic))
	if !ok || len(b) < 4 || binary.LittleEndian.Uint32(b) != raft.Checksum(b[4:]) {
		return x, false
	}
	err := json.Unmarshal(b[4:], &x)
	return x, err == nil && x.Events != nil
}

// SaveIndex calls save if the file [IndexName] is out of date. The content is nil if the file is no longer needed. Only the
// caller of [Archive.Retire] and [Archive.Forget] may call SaveIndex.
func (a *Archive) SaveIndex(save func(content []byte) error) error {
	var content []byte
	a.mu.Lock()
	// A current index would vouch for the strays.
	isDue := a.isDirty && len(a.strays) == 0
	if isDue && len(a.files) > 0 {
		content = a.index.encode()
	}
	a.mu.Unlock()
	if !isDue {
		return nil
	}
	err := save(content)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.isDirty = err != nil
	return err
}
