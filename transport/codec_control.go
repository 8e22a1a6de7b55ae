package transport

import (
	"fmt"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// These constants limit the size of a msgpack body, so that a hostile message can't take long to decode.
// maxInstallBytes applies to InstallSnapshot and Members, which contain a configuration.
const (
	maxControlBytes = 512
	// maxReportBytes limits a message.Report, which needs space for a member's labels and its command schema.
	maxReportBytes  = 20 << 10
	maxInstallBytes = 64 << 10

	maxFiles = 1 << 20 // limits the number of files in a snapshot
)

// The wire types below are the msgpack maps of the control messages. Fields may be added: earlier releases ignore
// them, and don't send them. The name of a field is never reused.
type wireRequestVote struct {
	Pre       bool   `codec:"pre,omitempty"`
	Transfer  bool   `codec:"transfer,omitempty"`
	Addr      string `codec:"addr,omitempty"`
	LastTerm  uint64 `codec:"last_term,omitempty"`
	LastIndex uint64 `codec:"last_index,omitempty"`
	Origin    uint32 `codec:"origin,omitempty"`
	Released  uint64 `codec:"released,omitempty"`
	Recovered bool   `codec:"recovered,omitempty"`

	LedUnderTerm  uint64 `codec:"led_under_term,omitempty"`
	LedUnderIndex uint64 `codec:"led_under_index,omitempty"`
}

type wireRequestVoteReply struct {
	Pre     bool   `codec:"pre,omitempty"`
	Granted bool   `codec:"granted,omitempty"`
	Removed bool   `codec:"removed,omitempty"`
	Blank   bool   `codec:"blank,omitempty"`
	Asked   uint64 `codec:"asked,omitempty"`
	Wall    uint64 `codec:"wall,omitempty"`

	Incarnation uint64 `codec:"incarnation,omitempty"`
}

type wireTimeoutNow struct {
	Round uint64 `codec:"round,omitempty"`
	Named bool   `codec:"named,omitempty"`
}

type wireAskMembers struct {
	Newest uint64 `codec:"newest,omitempty"`
	Addr   string `codec:"addr,omitempty"`
	// Locate, if not 0, marks the message as a message.Locate (an address probe), and is the ID of that probe.
	Locate uint64 `codec:"locate,omitempty"`
}

type wireHello struct {
	Mismatched    bool   `codec:"mismatched,omitempty"`
	RecoveryTerm  uint64 `codec:"recovery_term,omitempty"`
	RecoveryIndex uint64 `codec:"recovery_index,omitempty"`
	Doubts        bool   `codec:"doubts,omitempty"`
}

type wireLocated struct {
	ID uint64 `codec:"id,omitempty"`
}

type wireReport struct {
	Round       uint64            `codec:"round,omitempty"`
	Version     uint32            `codec:"version,omitempty"`
	Labels      map[string]string `codec:"labels,omitempty"`
	DigestIndex uint64            `codec:"digest_index,omitempty"`
	Digest      []byte            `codec:"digest,omitempty"`
	VerifyAfter uint64            `codec:"verify_after,omitempty"`
	Withheld    uint32            `codec:"withheld,omitempty"`
	Schema      []byte            `codec:"schema,omitempty"`
}

type wireMembers struct {
	Configuration []byte `codec:"configuration,omitempty"`
	Index         uint64 `codec:"index,omitempty"`
	LastTerm      uint64 `codec:"last_term,omitempty"`
	LastIndex     uint64 `codec:"last_index,omitempty"`
	Led           bool   `codec:"led,omitempty"`
	LedTerm       uint64 `codec:"led_term,omitempty"`
	LedIndex      uint64 `codec:"led_index,omitempty"`
	LedUnder      uint64 `codec:"led_under,omitempty"`
}

type wireReadIndex struct {
	ID    uint64 `codec:"id,omitempty"`
	Lease bool   `codec:"lease,omitempty"`

	Incarnation uint64 `codec:"incarnation,omitempty"`
	Received    uint64 `codec:"received,omitempty"`
}

type wireReadIndexReply struct {
	ID          uint64 `codec:"id,omitempty"`
	Index       uint64 `codec:"index,omitempty"`
	Refused     bool   `codec:"refused,omitempty"`
	Uncommitted bool   `codec:"uncommitted,omitempty"`
}

type wireInstallSnapshot struct {
	LastTerm           uint64 `codec:"last_term,omitempty"`
	LastIndex          uint64 `codec:"last_index,omitempty"`
	Configuration      []byte `codec:"configuration,omitempty"`
	ConfigurationIndex uint64 `codec:"configuration_index,omitempty"`
	Bytes              uint64 `codec:"bytes,omitempty"`
	Files              uint64 `codec:"files,omitempty"`
}

type wireInstallSnapshotReply struct {
	LastTerm  uint64 `codec:"last_term,omitempty"`
	LastIndex uint64 `codec:"last_index,omitempty"`
	Bytes     uint64 `codec:"bytes,omitempty"`
	Done      bool   `codec:"done,omitempty"`
	Failed    bool   `codec:"failed,omitempty"`
	Match     uint64 `codec:"match,omitempty"`
	Working   bool   `codec:"working,omitempty"`

	Incarnation uint64 `codec:"incarnation,omitempty"`
}

type wireRelayReply struct {
	Stored      uint64 `codec:"stored,omitempty"`
	Lacked      uint64 `codec:"lacked,omitempty"`
	Incarnation uint64 `codec:"incarnation,omitempty"`
}

// msgpackHandle is shared because it caches the layout of each type. It is safe for concurrent use.
var msgpackHandle = newMsgpackHandle()

func newMsgpackHandle() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.Canonical = true
	return h
}

func appendControl(dst []byte, body raft.Body) []byte {
	var w any
	switch b := body.(type) {
	case *message.RequestVote:
		w = &wireRequestVote{b.Pre, b.Transfer, b.Addr, uint64(b.Last.Term), uint64(b.Last.Index),
			b.Origin, b.Released, b.Recovered, uint64(b.LedUnder.Term), uint64(b.LedUnder.Index)}
	case *message.RequestVoteReply:
		w = &wireRequestVoteReply{b.Pre, b.Granted, b.Removed, b.Blank, uint64(b.Asked), b.Wall,
			b.Incarnation}
	case *message.TimeoutNow:
		w = &wireTimeoutNow{b.Round, b.Named}
	case *message.Survey:
		w = surveyToWire(b)
	case *message.AskMembers:
		w = &wireAskMembers{Newest: uint64(b.Newest), Addr: b.Addr}
	case *message.Locate:
		w = &wireAskMembers{Addr: b.Addr, Locate: b.ID}
	case *message.Located:
		w = &wireLocated{b.ID}
	case *message.RelayReply:
		w = &wireRelayReply{uint64(b.Stored), uint64(b.Lacked), b.Incarnation}
	case *message.Report:
		w = &wireReport{b.Round, b.Version, b.Labels, uint64(b.Digest.Index), b.Digest.Sum[:],
			uint64(b.VerifyAfter), b.Withheld, []byte(b.Schema)}
	case *message.HostHeartbeat:
		w = hostHeartbeatToWire(b)
	case *message.Hello:
		w = &wireHello{b.Mismatched, uint64(b.Recovery.Term), uint64(b.Recovery.Index), b.Doubts}
	case *message.Members:
		w = &wireMembers{raft.EncodeConfiguration(b.Configuration), uint64(b.Configuration.Index),
			uint64(b.Last.Term), uint64(b.Last.Index), b.Led, uint64(b.LastLed.Term), uint64(b.LastLed.Index), uint64(b.LedUnder)}
	case *message.ReadIndex:
		w = &wireReadIndex{b.ID, b.Lease, b.Incarnation, uint64(b.Received)}
	case *message.ReadIndexReply:
		w = &wireReadIndexReply{b.ID, uint64(b.Index), b.Refused, b.Uncommitted}
	case *message.InstallSnapshot:
		m := &b.Meta
		w = &wireInstallSnapshot{uint64(m.Last.Term), uint64(m.Last.Index),
			raft.EncodeConfiguration(m.Configuration), uint64(m.Configuration.Index), uint64(m.Bytes),
			uint64(m.Files)}
	case *message.InstallSnapshotReply:
		w = &wireInstallSnapshotReply{uint64(b.Last.Term), uint64(b.Last.Index), uint64(b.Bytes), b.Done,
			b.Failed, uint64(b.Match), b.Working, b.Incarnation}
	default:
		return dst
	}
	out := make([]byte, 0, 64)
	if err := codec.NewEncoderBytes(&out, msgpackHandle).Encode(w); err != nil {
		// Encoding the wire structs can't fail. If it did, the receiver would reject the empty body.
		return dst
	}
	return append(dst, out...)
}

func decodeControl(kind byte, body []byte) (raft.Body, error) {
	switch kind {
	case kindRequestVote:
		var w wireRequestVote
		err := decodeMap(body, &w, &w.LastTerm, &w.LastIndex, &w.LedUnderTerm, &w.LedUnderIndex)
		ledUnder := raft.LogID{Term: raft.Term(w.LedUnderTerm), Index: raft.Index(w.LedUnderIndex)}
		last := raft.LogID{Term: raft.Term(w.LastTerm), Index: raft.Index(w.LastIndex)}
		return &message.RequestVote{Pre: w.Pre, Transfer: w.Transfer, Last: last, Addr: w.Addr,
			Origin: w.Origin, Released: w.Released, Recovered: w.Recovered, LedUnder: ledUnder}, err
	case kindRequestVoteReply:
		var w wireRequestVoteReply
		err := decodeMap(body, &w, &w.Asked)
		return &message.RequestVoteReply{Pre: w.Pre, Granted: w.Granted, Removed: w.Removed,
			Blank: w.Blank, Asked: raft.Term(w.Asked), Wall: w.Wall, Incarnation: w.Incarnation}, err
	case kindTimeoutNow:
		var w wireTimeoutNow
		err := decodeMap(body, &w)
		return &message.TimeoutNow{Round: w.Round, Named: w.Named}, err
	case kindSurvey:
		return decodeSurvey(body)
	case kindAskMembers:
		var w wireAskMembers
		err := decodeMap(body, &w, &w.Newest)
		if w.Locate != 0 {
			return &message.Locate{ID: w.Locate, Addr: w.Addr}, err
		}
		return &message.AskMembers{Newest: raft.Index(w.Newest), Addr: w.Addr}, err
	case kindLocated:
		var w wireLocated
		err := decodeMap(body, &w)
		return &message.Located{ID: w.ID}, err
	case kindRelayReply:
		var w wireRelayReply
		err := decodeMap(body, &w, &w.Stored, &w.Lacked)
		return &message.RelayReply{
			Stored: raft.Index(w.Stored), Lacked: raft.Index(w.Lacked), Incarnation: w.Incarnation,
		}, err
	case kindReport:
		return decodeReport(body)
	case kindHostHeartbeat:
		return decodeHostHeartbeat(body)
	case kindHello:
		var w wireHello
		err := decodeMap(body, &w, &w.RecoveryTerm, &w.RecoveryIndex)
		entry := raft.LogID{Term: raft.Term(w.RecoveryTerm), Index: raft.Index(w.RecoveryIndex)}
		return &message.Hello{Mismatched: w.Mismatched, Doubts: w.Doubts, Recovery: entry}, err
	case kindMembers:
		var w wireMembers
		err := decodeMapUpTo(maxInstallBytes, body, &w, &w.Index, &w.LastTerm, &w.LastIndex)
		if err != nil {
			return nil, err
		}
		c, err := raft.DecodeConfiguration(raft.Index(w.Index), w.Configuration)
		if err != nil {
			return nil, corrupt("%v", err)
		}
		last := raft.LogID{Term: raft.Term(w.LastTerm), Index: raft.Index(w.LastIndex)}
		led := raft.LogID{Term: raft.Term(w.LedTerm), Index: raft.Index(w.LedIndex)}
		return &message.Members{Configuration: c, Last: last, Led: w.Led, LastLed: led, LedUnder: raft.Term(w.LedUnder)}, nil
	case kindReadIndex:
		var w wireReadIndex
		err := decodeMap(body, &w)
		return &message.ReadIndex{
			ID: w.ID, Lease: w.Lease, Incarnation: w.Incarnation, Received: raft.Index(w.Received),
		}, err
	case kindReadIndexReply:
		var w wireReadIndexReply
		err := decodeMap(body, &w, &w.Index)
		return &message.ReadIndexReply{ID: w.ID, Index: raft.Index(w.Index), Refused: w.Refused, Uncommitted: w.Uncommitted}, err
	case kindInstallSnapshot:
		return decodeInstallSnapshot(body)
	case kindInstallSnapshotReply:
		var w wireInstallSnapshotReply
		err := decodeMap(body, &w, &w.LastTerm, &w.LastIndex, &w.Bytes, &w.Match)
		last := raft.LogID{Term: raft.Term(w.LastTerm), Index: raft.Index(w.LastIndex)}
		return &message.InstallSnapshotReply{Last: last, Bytes: int64(w.Bytes), Done: w.Done,
			Failed: w.Failed, Match: raft.Index(w.Match), Working: w.Working,
			Incarnation: w.Incarnation}, err
	}
	return nil, fmt.Errorf("%w: %d", ErrUnknownKind, kind)
}

func decodeReport(body []byte) (raft.Body, error) {
	var w wireReport
	if err := decodeMapUpTo(maxReportBytes, body, &w, &w.DigestIndex, &w.VerifyAfter); err != nil {
		return nil, err
	}
	if len(w.Digest) != len(message.Sum{}) {
		return nil, corrupt("state digest has the wrong size of %d bytes", len(w.Digest))
	}
	if len(w.Labels) == 0 {
		w.Labels = nil
	}
	return &message.Report{
		Round: w.Round, Version: w.Version, Labels: w.Labels, VerifyAfter: raft.Index(w.VerifyAfter),
		Withheld: w.Withheld, Schema: string(w.Schema),
		Digest: message.Digest{Index: raft.Index(w.DigestIndex), Sum: message.Sum(w.Digest)},
	}, nil
}

// decodeInstallSnapshot decodes and validates an InstallSnapshot. The snapshot must cover at least one entry, and have
// a valid configuration whose index is at most the snapshot's last index.
func decodeInstallSnapshot(body []byte) (raft.Body, error) {
	var w wireInstallSnapshot
	err := decodeMapUpTo(maxInstallBytes, body, &w, &w.LastTerm, &w.LastIndex, &w.ConfigurationIndex,
		&w.Bytes)
	if err != nil {
		return nil, err
	}
	if w.LastIndex == 0 || w.ConfigurationIndex > w.LastIndex || w.Files > maxFiles {
		return nil, corrupt("invalid InstallSnapshot: last index %d, %d files, configuration index %d", w.LastIndex,
			w.Files, w.ConfigurationIndex)
	}
	c, err := raft.DecodeConfiguration(raft.Index(w.ConfigurationIndex), w.Configuration)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", raft.ErrCorrupt, err)
	}
	return &message.InstallSnapshot{Meta: raft.SnapshotMeta{
		Last:          raft.LogID{Term: raft.Term(w.LastTerm), Index: raft.Index(w.LastIndex)},
		Configuration: c,
		Bytes:         int64(w.Bytes),
		Files:         int(w.Files),
	}}, nil
}

// decodeMap decodes body, which must be exactly one msgpack map, into w. It then checks that the given terms and
// indexes are below maxNumber. The codec alone would also accept an array or nil for a struct, and ignore trailing
// bytes.
func decodeMap(body []byte, w any, numbers ...*uint64) error {
	return decodeMapUpTo(maxControlBytes, body, w, numbers...)
}

func decodeMapUpTo(limit int, body []byte, w any, numbers ...*uint64) error {
	if len(body) == 0 || len(body) > limit {
		return corrupt("control message body of %d bytes is empty or too large", len(body))
	}
	if c := body[0]; c>>4 != 0x8 && c != 0xde && c != 0xdf {
		return corrupt("control body starts with %02x, which is not a map", c)
	}
	d := codec.NewDecoderBytes(body, msgpackHandle)
	if err := d.Decode(w); err != nil {
		return corrupt("control body: %v", err)
	}
	if n := d.NumBytesRead(); n != len(body) {
		return corrupt("%d bytes after a control body", len(body)-n)
	}
	for _, n := range numbers {
		if *n >= maxNumber {
			return corrupt("term or index %d in a control message is out of range", *n)
		}
	}
	return nil
}
