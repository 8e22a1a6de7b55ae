package transport

import (
	"encoding/binary"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

const (
	bucketsBytes = 4 * message.DigestBuckets
	// maxHostHeartbeatBytes limits an encoded HostHeartbeat. It leaves space for the optional Buckets array, and for
	// fields that later releases may add.
	maxHostHeartbeatBytes = 4 << 10
)

type wireHostHeartbeat struct {
	Run      uint32 `codec:"run,omitempty"`
	Seq      uint64 `codec:"seq,omitempty"`
	Hears    uint32 `codec:"hears,omitempty"`
	Addr     string `codec:"addr,omitempty"`
	Interval uint64 `codec:"interval,omitempty"`
	Lag      uint64 `codec:"lag,omitempty"`
	Stalled  bool   `codec:"stalled,omitempty"`
	DiskFull bool   `codec:"disk_full,omitempty"`
	Wall     uint64 `codec:"wall,omitempty"`
	Pings    uint64 `codec:"pings,omitempty"`
	Joins    uint64 `codec:"joins,omitempty"`
	Digest   uint32 `codec:"digest,omitempty"`
	Buckets  []byte `codec:"buckets,omitempty"`
}

func hostHeartbeatToWire(b *message.HostHeartbeat) *wireHostHeartbeat {
	w := &wireHostHeartbeat{b.Run, b.Seq, b.Hears, b.Addr, uint64(b.Interval), uint64(b.Lag),
		b.Stalled,
		b.DiskFull, b.Wall, b.Pings, b.Joins, b.Digest, nil}
	if b.Buckets != nil {
		w.Buckets = make([]byte, 0, bucketsBytes)
		for _, sum := range b.Buckets {
			w.Buckets = binary.LittleEndian.AppendUint32(w.Buckets, sum)
		}
	}
	return w
}

// hostHeartbeatBytes returns an upper bound on the encoded size of b.
func hostHeartbeatBytes(b *message.HostHeartbeat) int {
	n := 2*smallBodyBytes + len(b.Addr)
	if b.Buckets != nil {
		n += bucketsBytes
	}
	return n
}

func decodeHostHeartbeat(body []byte) (raft.Body, error) {
	var w wireHostHeartbeat
	if err := decodeMapUpTo(maxHostHeartbeatBytes, body, &w, &w.Interval, &w.Lag); err != nil {
		return nil, err
	}
	if w.Run == 0 || (len(w.Buckets) != 0 && len(w.Buckets) != bucketsBytes) {
		return nil, corrupt("invalid Host heartbeat: run ID %d, %d bytes of digest buckets", w.Run, len(w.Buckets))
	}
	b := &message.HostHeartbeat{
		Run: w.Run, Seq: w.Seq, Hears: w.Hears, Addr: w.Addr, Interval: time.Duration(w.Interval),
		Lag: time.Duration(w.Lag), Stalled: w.Stalled, DiskFull: w.DiskFull, Wall: w.Wall,
		Pings: w.Pings, Joins: w.Joins, Digest: w.Digest,
	}
	if len(w.Buckets) > 0 {
		b.Buckets = new([message.DigestBuckets]uint32)
		for i := range b.Buckets {
			b.Buckets[i] = binary.LittleEndian.Uint32(w.Buckets[4*i:])
		}
	}
	return b, nil
}

// supportFields encodes or decodes the heartbeat fields with which a leader and a follower agree to rely on
// process-level heartbeats. A standalone member does not use these fields, and omits them unless other fields follow.
func supportFields(f *fields, b *message.Support, moreFollows bool) {
	if b.Run == 0 && !f.reading && !moreFollows {
		return
	}
	field(f, &b.Run)
	f.flag(&b.Sleep)
	f.flag(&b.LeaderLive)
	if b.Run == 0 {
		*b = message.Support{}
	}
}
