package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// These are the sizes of binary message bodies, without their variable parts. Frequent messages have binary bodies.
// The others use msgpack maps, to which fields can be added; see codec_control.go.
const (
	// An AppendEntries has flags, the previous term and index, the commit index, and the number of entries.
	appendEntriesBytes = 1 + 8 + 8 + 8 + 4
	// originBytes is the size of the optional Origin field, which identifies the leader's group in an AppendEntries or
	// a Heartbeat.
	originBytes = 4
	// probeBytes is the size of the optional Probe field, a number that matches a reply to its AppendEntries.
	probeBytes = 4
	// A Propose message begins with a sender ID, a sequence number, and the number of commands.
	proposeBytes = 8 + 8 + 4
	// In a Propose message, each command's data is preceded by its expected term and its length.
	commandBytes = 8 + 4
	// A ProposeReply begins with the request's sender ID and sequence number, and the number of results.
	proposeReplyBytes = 8 + 8 + 4
	// Each result in a ProposeReply has the term and index of the command's entry, and a rejection code.
	placedBytes  = 8 + 8 + 1
	installBytes = 160 // an upper bound for an InstallSnapshot, without its configuration
	// smallBodyBytes is an upper bound for the message bodies that have no size constant of their own.
	smallBodyBytes = 128

	maxAddrBytes = 256 // limits the leader's address in a heartbeat

	// These flags are in the first byte of a binary body. Unknown flags are ignored.
	flagReject = 1 // AppendEntriesReply: Reject is true
	// flagOrigin means that an AppendEntries or a Heartbeat has the optional Origin field after its fixed fields.
	flagOrigin = 1
	// flagBlocked encodes Heartbeat.Blocked, which means that the leader can't commit or apply entries.
	flagBlocked = 2
	// flagProbe means that an AppendEntries or its reply ends with the optional Probe field.
	flagProbe = 4
	// flagLease means that a Heartbeat includes the duration of a requested leader lease, in 8 bytes.
	flagLease = 4
	// flagFresh means that the optional field Heartbeat.Fresh is present: a timestamp and a log index, in 8 bytes each.
	flagFresh = 8
	// flagAcked means that a Heartbeat includes the follower's last acknowledgment: the ID of its data directory, a
	// term and an index, in 8 bytes each.
	flagAcked = 16
	// flagRenew encodes Heartbeat.Renew, which tells a follower that has lost data to choose a new ID for its data
	// directory.
	flagRenew = 32
	// These flags belong to a HeartbeatReply.
	flagDiskFull = 1
	flagNoRoom   = 2
	flagLeased   = 4
	// flagClock means that a HeartbeatReply ends with the follower's timestamp, in 8 bytes.
	flagClock = 16
	flagLacks = 32
	// flagIncarnation means that an AppendEntriesReply or a HeartbeatReply has the 8-byte ID of the sender's data
	// directory after its fixed fields.
	flagIncarnation = 8
	// These flags encode the kind of a forwarded command in the top bits of its length field. Those bits are otherwise
	// unused, because a length is at most raft.MaxFrameData.
	flagRestore = 1 << 31
	flagSession = 1 << 30
)

func kindOf(body raft.Body) byte {
	switch body.(type) {
	case *message.RequestVote:
		return kindRequestVote
	case *message.RequestVoteReply:
		return kindRequestVoteReply
	case *message.AppendEntries:
		return kindAppendEntries
	case *message.AppendEntriesReply:
		return kindAppendEntriesReply
	case *message.Heartbeat:
		return kindHeartbeat
	case *message.HeartbeatReply:
		return kindHeartbeatReply
	case *message.ReadIndex:
		return kindReadIndex
	case *message.ReadIndexReply:
		return kindReadIndexReply
	case *message.Propose:
		return kindPropose
	case *message.ProposeReply:
		return kindProposeReply
	case *message.InstallSnapshot:
		return kindInstallSnapshot
	case *message.InstallSnapshotReply:
		return kindInstallSnapshotReply
	case *message.TimeoutNow:
		return kindTimeoutNow
	case *message.AskMembers, *message.Locate:
		return kindAskMembers
	case *message.Members:
		return kindMembers
	case *message.Hello:
		return kindHello
	case *message.Located:
		return kindLocated
	case *message.Report:
		return kindReport
	case *message.HostHeartbeat:
		return kindHostHeartbeat
	case *message.Relay:
		return kindRelay
	case *message.RelayReply:
		return kindRelayReply
	case *message.Survey:
		return kindSurvey
	}
	return 0
}

func appendBody(dst []byte, body raft.Body) []byte {
	le := binary.LittleEndian
	switch b := body.(type) {
	case *message.AppendEntries:
		flags := bitIf(flagOrigin, b.Origin != 0) | bitIf(flagProbe, b.Probe != 0)
		dst = le.AppendUint64(append(dst, flags), uint64(b.Prev.Term))
		dst = le.AppendUint64(dst, uint64(b.Prev.Index))
		dst = le.AppendUint64(dst, uint64(b.Commit))
		return appendOptional(appendOptional(le.AppendUint32(dst, uint32(len(b.Entries))), b.Origin),
			b.Probe)
	case *message.AppendEntriesReply:
		flags := bitIf(flagReject, b.Reject) | bitIf(flagProbe, b.Probe != 0) |
			bitIf(flagIncarnation, b.Incarnation != 0)
		dst = le.AppendUint64(append(dst, flags), uint64(b.Match))
		dst = le.AppendUint64(dst, uint64(b.Prev))
		dst = le.AppendUint64(dst, uint64(b.Hint.Term))
		dst = appendOptional64(le.AppendUint64(dst, uint64(b.Hint.Index)), b.Incarnation)
		return appendOptional(dst, b.Probe)
	case *message.Heartbeat:
		flags := bitIf(flagOrigin, b.Origin != 0) | bitIf(flagBlocked, b.Blocked) |
			bitIf(flagLease, b.Lease != 0) | bitIf(flagFresh, b.Fresh.Clock != 0) |
			bitIf(flagAcked, b.Acked.Incarnation != 0) | bitIf(flagRenew, b.Renew)
		dst = le.AppendUint64(append(dst, flags), b.Round)
		dst = appendOptional(le.AppendUint64(dst, uint64(b.Commit)), b.Origin)
		dst = appendOptional64(dst, uint64(b.Lease))
		if b.Fresh.Clock != 0 {
			dst = le.AppendUint64(le.AppendUint64(dst, b.Fresh.Clock), uint64(b.Fresh.Index))
		}
		if b.Acked.Incarnation != 0 {
			dst = le.AppendUint64(dst, b.Acked.Incarnation)
			dst = le.AppendUint64(dst, uint64(b.Acked.Last.Term))
			dst = le.AppendUint64(dst, uint64(b.Acked.Last.Index))
		}
		return append(dst, b.Addr...)
	case *message.HeartbeatReply:
		flags := bitIf(flagDiskFull, b.DiskFull) | bitIf(flagNoRoom, b.NoRoom) |
			bitIf(flagLeased, b.Leased) | bitIf(flagIncarnation, b.Incarnation != 0) |
			bitIf(flagClock, b.Clock != 0) | bitIf(flagLacks, b.Lacks)
		dst = le.AppendUint64(append(dst, flags), b.Round)
		dst = le.AppendUint64(dst, uint64(b.Received))
		dst = appendOptional64(le.AppendUint64(dst, uint64(b.Match)), b.Incarnation)
		return appendOptional64(dst, b.Clock)
	case *message.Relay:
		return appendBody(dst, &message.AppendEntries{Prev: b.Prev, Entries: b.Entries})
	case *message.Propose:
		return appendPropose(dst, b)
	case *message.ProposeReply:
		return appendProposeReply(dst, b)
	}
	return appendControl(dst, body)
}

func bitIf(bit byte, set bool) byte {
	if set {
		return bit
	}
	return 0
}

// appendOptional appends n unless it is 0. The caller sets a flag that says whether the field is present.
func appendOptional(dst []byte, n uint32) []byte {
	if n == 0 {
		return dst
	}
	return binary.LittleEndian.AppendUint32(dst, n)
}

// appendOptional64 appends n in 8 bytes, unless it is 0. The caller sets a flag that says whether the field is present.
func appendOptional64(dst []byte, n uint64) []byte {
	if n == 0 {
		return dst
	}
	return binary.LittleEndian.AppendUint64(dst, n)
}

func appendPropose(dst []byte, b *message.Propose) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(dst, b.Sender)
	dst = le.AppendUint64(dst, b.Seq)
	dst = le.AppendUint32(dst, uint32(len(b.Commands)))
	for i := range b.Commands {
		dst = le.AppendUint64(dst, uint64(b.Commands[i].ExpectTerm))
		size := uint32(len(b.Commands[i].Data))
		switch b.Commands[i].Kind {
		case raft.EntryRestore:
			size |= flagRestore
		case raft.EntrySession:
			size |= flagSession
		}
		dst = le.AppendUint32(dst, size)
		dst = append(dst, b.Commands[i].Data...)
	}
	return dst
}

func appendProposeReply(dst []byte, b *message.ProposeReply) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(dst, b.Sender)
	dst = le.AppendUint64(dst, b.Seq)
	dst = le.AppendUint32(dst, uint32(len(b.At)))
	for i, at := range b.At {
		dst = le.AppendUint64(dst, uint64(at.Term))
		dst = le.AppendUint64(dst, uint64(at.Index))
		refused := message.RefusedNot
		if i < len(b.Refused) {
			refused = b.Refused[i]
		}
		dst = append(dst, byte(refused))
	}
	return dst
}

// decodeBody decodes the body of a message of the given kind and term. The frames argument holds the encoded log
// entries, if any.
func decodeBody(kind byte, body, frames []byte, term raft.Term) (raft.Body, error) {
	if kind == kindAppendEntries {
		return decodeAppendEntries(body, frames, term)
	}
	if kind == kindRelay {
		return decodeRelay(body, frames, term)
	}
	if kind == 0 || kind > lastKind {
		return nil, fmt.Errorf("%w: %d", ErrUnknownKind, kind)
	}
	if len(frames) > 0 {
		return nil, corrupt("%d bytes after a message of kind %d", len(frames), kind)
	}
	r := reader{b: body}
	var out raft.Body
	switch kind {
	case kindAppendEntriesReply:
		flags := r.uint8()
		out = &message.AppendEntriesReply{
			Reject:      flags&flagReject != 0,
			Match:       r.index(),
			Prev:        r.index(),
			Hint:        raft.LogID{Term: r.term(), Index: r.index()},
			Incarnation: r.optional64(flags, flagIncarnation),
			Probe:       r.optional(flags, flagProbe),
		}
	case kindHeartbeat:
		flags := r.uint8()
		h := &message.Heartbeat{Round: r.uint64(), Commit: r.index(),
			Blocked: flags&flagBlocked != 0, Renew: flags&flagRenew != 0}
		h.Origin = r.optional(flags, flagOrigin)
		if flags&flagLease != 0 {
			h.Lease = time.Duration(r.number())
		}
		if flags&flagFresh != 0 {
			h.Fresh = message.Freshness{Clock: r.uint64(), Index: r.index()}
		}
		if flags&flagAcked != 0 {
			h.Acked = message.Acked{
				Incarnation: r.uint64(), Last: raft.LogID{Term: r.term(), Index: r.index()},
			}
		}
		h.Addr = string(r.bytes(min(len(r.b), maxAddrBytes)))
		out = h
	case kindHeartbeatReply:
		flags := r.uint8()
		out = &message.HeartbeatReply{
			Round: r.uint64(), Received: r.index(), Match: r.index(),
			Incarnation: r.optional64(flags, flagIncarnation),
			DiskFull:    flags&flagDiskFull != 0, NoRoom: flags&flagNoRoom != 0,
			Leased: flags&flagLeased != 0, Lacks: flags&flagLacks != 0,
			Clock: r.optional64(flags, flagClock),
		}
	case kindPropose:
		out = decodePropose(&r)
	case kindProposeReply:
		out = decodeProposeReply(&r)
	default:
		return decodeControl(kind, body)
	}
	if r.bad || len(r.b) > 0 {
		return nil, corrupt("body of kind %d and %d bytes is malformed", kind, len(body))
	}
	return out, nil
}

// decodeAppendEntries accepts only what a leader of that term can send: entries without gaps after
// Prev, whose terms never decrease and never exceed the leader's (§5.3).
func decodeAppendEntries(body, frames []byte, term raft.Term) (raft.Body, error) {
	r := reader{b: body}
	flags := r.uint8()
	a := &message.AppendEntries{
		Prev:   raft.LogID{Term: r.term(), Index: r.index()},
		Commit: r.index(),
	}
	count := int(r.uint32())
	a.Origin, a.Probe = r.optional(flags, flagOrigin), r.optional(flags, flagProbe)
	switch {
	case r.bad || len(r.b) > 0:
		return nil, corrupt("append body of %d bytes is malformed", len(body))
	case a.Prev.Term > term || (a.Prev.Index == 0 && a.Prev.Term != 0):
		return nil, corrupt("AppendEntries has previous entry %v, which is impossible in term %d", a.Prev, term)
	case count < 0 || count > len(frames)/raft.MinFrame:
		return nil, corrupt("AppendEntries claims %d entries, but has only %d bytes", count, len(frames))
	}
	if count > 0 {
		a.Entries = make([]raft.Entry, count)
	}
	last := a.Prev
	for i := range a.Entries {
		e, n, err := raft.DecodeFrame(frames)
		// Treat an unknown entry kind as corruption, because a sender must use only kinds that the receiver
		// understands.
		if errors.Is(err, raft.ErrFormat) {
			return nil, corrupt("entry after %v is of an unknown kind", last)
		}
		if err != nil {
			return nil, fmt.Errorf("entry after %v: %w", last, err)
		}
		if e.Index != last.Index+1 || e.Term < last.Term || e.Term > term || e.Index >= maxNumber {
			return nil, corrupt("entry %v can't follow entry %v in an AppendEntries of term %d", e.ID(), last, term)
		}
		a.Entries[i], last, frames = e, e.ID(), frames[n:]
	}
	if len(frames) > 0 {
		return nil, corrupt("%d bytes after the last of %d entries", len(frames), count)
	}
	return a, nil
}

func decodeRelay(body, frames []byte, term raft.Term) (raft.Body, error) {
	decoded, err := decodeAppendEntries(body, frames, term)
	if err != nil {
		return nil, err
	}
	a := decoded.(*message.AppendEntries)
	return &message.Relay{Prev: a.Prev, Entries: a.Entries}, nil
}

func decodePropose(r *reader) *message.Propose {
	p := &message.Propose{Sender: r.uint64(), Seq: r.uint64()}
	p.Commands = make([]message.Command, r.count(commandBytes))
	for i := range p.Commands {
		p.Commands[i].ExpectTerm = r.term()
		size := r.uint32()
		switch {
		case size&flagRestore != 0:
			p.Commands[i].Kind = raft.EntryRestore
		case size&flagSession != 0:
			p.Commands[i].Kind = raft.EntrySession
		}
		p.Commands[i].Data = r.bytes(int(size &^ (flagRestore | flagSession)))
	}
	return p
}

func decodeProposeReply(r *reader) *message.ProposeReply {
	p := &message.ProposeReply{Sender: r.uint64(), Seq: r.uint64()}
	n := r.count(placedBytes)
	p.At, p.Refused = make([]raft.LogID, n), make([]message.Refusal, n)
	for i := range p.At {
		p.At[i] = raft.LogID{Term: r.term(), Index: r.index()}
		p.Refused[i] = message.Refusal(r.uint8())
	}
	return p
}

// reader reads numbers from the front of b. Once a number is missing or out of range, bad is set and all further
// results are zero or empty.
type reader struct {
	b   []byte
	bad bool
}

// bytes returns the next n bytes without copying them.
func (r *reader) bytes(n int) []byte {
	if r.bad || n < 0 || n > len(r.b) {
		r.bad = true
		return nil
	}
	out := r.b[:n:n]
	r.b = r.b[n:]
	return out
}

func (r *reader) uint8() byte {
	if f := r.bytes(1); f != nil {
		return f[0]
	}
	return 0
}

func (r *reader) uint32() uint32 {
	if f := r.bytes(4); f != nil {
		return binary.LittleEndian.Uint32(f)
	}
	return 0
}

func (r *reader) uint64() uint64 {
	if f := r.bytes(8); f != nil {
		return binary.LittleEndian.Uint64(f)
	}
	return 0
}

// optional reads a uint32 if the given bit is set in flags, and otherwise returns 0.
func (r *reader) optional(flags, bit byte) uint32 {
	if flags&bit == 0 {
		return 0
	}
	return r.uint32()
}

// optional64 reads a uint64 if the given bit is set in flags, and otherwise returns 0.
func (r *reader) optional64(flags, bit byte) uint64 {
	if flags&bit == 0 {
		return 0
	}
	return r.uint64()
}

// number reads a term or index, which must be below maxNumber.
func (r *reader) number() uint64 {
	n := r.uint64()
	if n >= maxNumber {
		r.bad = true
		return 0
	}
	return n
}

func (r *reader) term() raft.Term   { return raft.Term(r.number()) }
func (r *reader) index() raft.Index { return raft.Index(r.number()) }

// count reads the number of items that follow, each of at least size bytes. It sets r.bad if that many items can't
// fit into the remaining bytes.
func (r *reader) count(size int) int {
	n := int(r.uint32())
	if n < 0 || n > len(r.b)/size {
		r.bad = true
		return 0
	}
	return n
}
