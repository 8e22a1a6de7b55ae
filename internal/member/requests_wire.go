package member

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// AdminOp is what an admin request asks for. The numbers are part of the wire format.
type AdminOp uint8

// The operations that an admin request can ask for.
const (
	OpChangePeers AdminOp = 1
	OpTransfer    AdminOp = 2 // a leadership transfer
	// OpFindCaller asks any member whether a caller has been waiting for at least Patience for the command that ID names.
	// The reply has Pending if so. The host answers this request, not the [AdminServer].
	OpFindCaller AdminOp = 3
	// OpCheckPipelines asks the leader whether all members understand the commands of a pipeline. The reply comes at once, and has
	// [raft.ErrVersion] if not. The [Member] answers this request, not the [AdminServer].
	OpCheckPipelines AdminOp = 4
)

// AdminRequest asks the leader for a membership change or a leadership transfer. Either may take long, so clients
// repeat the request, and the leader recognizes it by its ID.
type AdminRequest struct {
	// From is the member that sent the request, or empty for a local request. Allowed is set if that member is
	// authorized. Neither field is encoded: the receiver fills them in.
	From    raft.PeerID
	Allowed bool

	ID uint64 // chosen at random
	Op AdminOp
	// Edits lists the requested membership changes if Op is OpChangePeers.
	Edits []message.Edit
	// IfIndex is the index of the configuration that an OpChangePeers must apply to, or 0 for any configuration.
	IfIndex raft.Index
	// To is the target of an OpTransfer. If it is empty, the leader picks the best candidate.
	To raft.PeerID
	// Patience is how long the client will keep repeating the request, or 0 for no limit.
	Patience time.Duration
}

// AdminReply is the reply to a request for a membership change or a leadership transfer.
type AdminReply struct {
	// Unauthorized asks the local caller to check the sender's permissions, and to resubmit the request with
	// AdminRequest.Allowed set if they suffice. It is never sent over the network.
	Unauthorized bool
	Pending      bool // there is no outcome yet, so the client must poll again
	Known        bool // the server had received the request before
	// Configuration is the result of a membership change. With [raft.ErrConfigurationStale] it is the leader's current
	// configuration.
	Configuration raft.Configuration
	To            raft.PeerID // the new leader
	Err           error
	// Unknown is set together with Err if the request may have taken effect, or may still do so.
	Unknown bool
}

// An encoded request or reply consists of a magic string, a version, one msgpack map, and a checksum of those three.
// See docs/internals/FORMAT.md.
const (
	adminRequestMagic = "JRPQ"
	adminReplyMagic   = "JRPA"
	adminVersion      = 1
	adminHeadBytes    = len(adminRequestMagic) + 1
	adminMinBytes     = adminHeadBytes + 4

	// adminMaxBytes limits the size of an encoded admin request or reply.
	adminMaxBytes = 512 << 10 // a reply lists all members, and its error text may list them again
	// adminMaxNumber is an exclusive upper bound on the log indexes in a message. Package transport has the same bound.
	adminMaxNumber   = 1 << 62
	adminMaxPatience = 1000 * time.Hour
	// adminMaxNamed limits the total number of membership edits and peers in a request, because validating them takes
	// quadratic time.
	adminMaxNamed = 4096
	adminMaxLists = 4 * adminMaxNamed // the limit of msgpack lists and maps in one message
	// adminMaxErrors limits the number of error codes in a reply. It leaves room for codes that later releases may add.
	adminMaxErrors = 64
)

type wirePeer struct {
	ID       string `codec:"id"`
	Addr     string `codec:"addr,omitempty"`
	Priority int64  `codec:"priority,omitempty"`
}

type wireEdit struct {
	Kind     uint8      `codec:"kind"`
	Peers    []wirePeer `codec:"peers,omitempty"`
	Learners []wirePeer `codec:"learners,omitempty"`
}

type wireAdminRequest struct {
	ID      uint64     `codec:"id"`
	Op      uint8      `codec:"op"`
	Edits   []wireEdit `codec:"edits,omitempty"`
	IfIndex uint64     `codec:"if_index,omitempty"`
	To      string     `codec:"to,omitempty"`
	// Patience is how long the client will keep repeating the request, in milliseconds, or 0 for no limit.
	Patience int64 `codec:"patience,omitempty"`
}

type wireAdminReply struct {
	Pending       bool   `codec:"pending,omitempty"`
	Known         bool   `codec:"known,omitempty"`
	Configuration []byte `codec:"configuration,omitempty"`
	Index         uint64 `codec:"index,omitempty"`
	To            string `codec:"to,omitempty"`
	Errors        []int  `codec:"errors,omitempty"`
	Text          string `codec:"text,omitempty"`
	Unknown       bool   `codec:"unknown,omitempty"`
}

// EncodeAdminRequest encodes a request, unless no leader would accept it. It returns [raft.ErrNotElectable] for an
// invalid r.To, [raft.ErrConfigurationStale] for an out-of-range r.IfIndex, and [raft.ErrTooLarge] for too many
// r.Edits.
func EncodeAdminRequest(r *AdminRequest) ([]byte, error) {
	w := wireAdminRequest{ID: r.ID, Op: uint8(r.Op), IfIndex: uint64(r.IfIndex), To: string(r.To),
		Patience: min(r.Patience, adminMaxPatience).Milliseconds()}
	if err := validTo(r.To); err != nil {
		return nil, fmt.Errorf("admin request: %w: %w", raft.ErrNotElectable, err)
	}
	if r.IfIndex >= adminMaxNumber {
		return nil, fmt.Errorf("admin request: %w: no configuration has index %d",
			raft.ErrConfigurationStale, r.IfIndex)
	}
	if n := countEditsAndPeers(r.Edits); n > adminMaxNamed {
		return nil, fmt.Errorf("admin request: %w: %d edits and peers, the limit is %d; split "+
			"the change", raft.ErrTooLarge, n, adminMaxNamed)
	}
	for _, e := range r.Edits {
		w.Edits = append(w.Edits, wireEdit{uint8(e.Kind), toWire(e.Peers), toWire(e.Learners)})
	}
	return seal(adminRequestMagic, &w)
}

// DecodeAdminRequest decodes a request. All errors wrap [raft.ErrCorrupt], except the error for an unknown format
// version. It does not validate the requested membership change; [message.ApplyEdits] does.
func DecodeAdminRequest(b []byte) (AdminRequest, error) {
	var w wireAdminRequest
	if err := open(adminRequestMagic, b, &w); err != nil {
		return AdminRequest{}, err
	}
	r := AdminRequest{
		ID: w.ID, Op: AdminOp(w.Op), IfIndex: raft.Index(w.IfIndex), To: raft.PeerID(w.To),
	}
	for _, e := range w.Edits {
		r.Edits = append(r.Edits, message.Edit{
			Kind: message.EditKind(e.Kind), Peers: fromWire(e.Peers), Learners: fromWire(e.Learners),
		})
	}
	switch n := countEditsAndPeers(r.Edits); {
	case r.Op < OpChangePeers || r.Op > OpCheckPipelines:
		return AdminRequest{}, corrupt("unknown operation %d", w.Op)
	case n > adminMaxNamed:
		return AdminRequest{}, corrupt("too many edits and peers: %d", n)
	case w.IfIndex >= adminMaxNumber:
		return AdminRequest{}, corrupt("invalid configuration index %d", w.IfIndex)
	case w.Patience < 0 || w.Patience > adminMaxPatience.Milliseconds():
		return AdminRequest{}, corrupt("invalid timeout of %d ms", w.Patience)
	}
	if err := validTo(r.To); err != nil {
		return AdminRequest{}, corrupt("%v", err)
	}
	r.Patience = time.Duration(w.Patience) * time.Millisecond
	return r, nil
}

// countEditsAndPeers returns the number of edits plus the number of peers and learners that they list.
func countEditsAndPeers(edits []message.Edit) (n int) {
	for _, e := range edits {
		n += 1 + len(e.Peers) + len(e.Learners)
	}
	return n
}

// validTo validates the target of a leadership transfer, which must be empty or a valid peer ID.
func validTo(p raft.PeerID) error {
	if p == "" {
		return nil
	}
	return p.Validate()
}

// EncodeAdminReply encodes a reply. An error is encoded as its text, and the positions in adminErrors of the errors
// that it wraps.
func EncodeAdminReply(r *AdminReply) ([]byte, error) {
	w := wireAdminReply{Pending: r.Pending, Known: r.Known, To: string(r.To), Unknown: r.Unknown}
	if len(r.Configuration.Voters) > 0 {
		w.Configuration = raft.EncodeConfiguration(r.Configuration)
		w.Index = uint64(r.Configuration.Index)
	}
	if r.Err != nil {
		w.Errors, w.Text = numbersOf(r.Err), r.Err.Error()
	}
	return seal(adminReplyMagic, &w)
}

// DecodeAdminReply decodes a reply. All errors wrap [raft.ErrCorrupt], except the error for an unknown format version.
func DecodeAdminReply(b []byte) (AdminReply, error) {
	var w wireAdminReply
	if err := open(adminReplyMagic, b, &w); err != nil {
		return AdminReply{}, err
	}
	if n := len(w.Errors); n > adminMaxErrors || (n > 0 && w.Text == "") || w.Index >= adminMaxNumber {
		return AdminReply{}, corrupt("invalid reply with %d errors, a text of %d bytes, index %d", n, len(w.Text), w.Index)
	}
	r := AdminReply{Pending: w.Pending, Known: w.Known, To: raft.PeerID(w.To), Unknown: w.Unknown}
	if w.Text != "" {
		r.Err = remoteError{w.Text, errorsOf(w.Errors)}
	}
	if len(w.Configuration) > 0 {
		c, err := raft.DecodeConfiguration(raft.Index(w.Index), w.Configuration)
		if err != nil {
			return AdminReply{}, fmt.Errorf("%w: %w", raft.ErrCorrupt, err)
		}
		r.Configuration = c
	}
	if err := validTo(r.To); err != nil {
		return AdminReply{}, corrupt("%v", err)
	}
	return r, nil
}

// remoteError is an error that another member reported.
type remoteError struct {
	text string
	is   []error
}

// Error returns the text of the original error.
func (e remoteError) Error() string { return e.text }

// Unwrap returns the sentinel errors that the original error wrapped.
func (e remoteError) Unwrap() []error { return e.is }

// adminErrors lists the sentinel errors that errors.Is still recognizes after an admin reply has crossed the network.
// Each is encoded as its index in this array, so the order must not change.
var adminErrors = [...]error{
	raft.ErrNotLeader, raft.ErrNoLeader, raft.ErrLeadershipLost, raft.ErrTransferring, raft.ErrBusy,
	raft.ErrTooLarge, raft.ErrStopped, raft.ErrFailed, raft.ErrChangeInProgress,
	raft.ErrConfigurationStale, raft.ErrCatchUp, raft.ErrBadConfiguration, raft.ErrNotElectable,
	raft.ErrNotAllowed, errNeglected, raft.ErrVersion,
}

func numbersOf(err error) (numbers []int) {
	for i, s := range adminErrors {
		if errors.Is(err, s) {
			numbers = append(numbers, i)
		}
	}
	return numbers
}

func errorsOf(numbers []int) (list []error) {
	for _, i := range numbers {
		if i >= 0 && i < len(adminErrors) {
			list = append(list, adminErrors[i])
		}
	}
	return list
}

func toWire(list []raft.Peer) (out []wirePeer) {
	for _, p := range list {
		out = append(out, wirePeer{string(p.ID), p.Addr, int64(p.Priority)})
	}
	return out
}

func fromWire(list []wirePeer) (out []raft.Peer) {
	for _, p := range list {
		out = append(out, raft.Peer{ID: raft.PeerID(p.ID), Addr: p.Addr, Priority: int(p.Priority)})
	}
	return out
}

// newHandle returns a handle that encodes equal values to equal bytes, and decodes maps of unknown
// type with strings as keys.
func newHandle() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.Canonical = true
	h.MapType = reflect.TypeFor[map[string]any]()
	return h
}

func encode(w any) (body []byte, err error) {
	err = codec.NewEncoderBytes(&body, newHandle()).Encode(w)
	return body, err
}

func seal(magic string, w any) ([]byte, error) {
	body, err := encode(w)
	if err != nil {
		return nil, fmt.Errorf("admin request: encode: %w", err)
	}
	b := append(append([]byte(magic), adminVersion), body...)
	return binary.LittleEndian.AppendUint32(b, raft.Checksum(b)), nil
}

func open(magic string, b []byte, w any) error {
	if len(b) < adminMinBytes || string(b[:len(magic)]) != magic {
		return corrupt("%d bytes without the magic %s", len(b), magic)
	}
	body := b[:len(b)-4]
	if raft.Checksum(body) != binary.LittleEndian.Uint32(b[len(body):]) {
		return corrupt("wrong checksum")
	}
	if v := body[adminHeadBytes-1]; v != adminVersion {
		return fmt.Errorf("admin request: the other member uses version %d, this one %d; run the same "+
			"release on both", v, adminVersion)
	}
	if len(b) > adminMaxBytes {
		return corrupt("the message is too large: %d bytes", len(b))
	}
	// Copy the input, because the decoded value may share memory with it.
	body = bytes.Clone(body[adminHeadBytes:])
	return decodeMap(body, w)
}

// decodeMap decodes body, which must be exactly one msgpack map as the encoder writes it. The codec alone is too
// tolerant: it accepts an array or nil for a struct, ignores trailing bytes, and allows duplicate keys. decodeMap
// detects such input by encoding the value again and comparing the bytes.
func decodeMap(body []byte, w any) error {
	if len(body) == 0 || (body[0]>>4 != 0x8 && body[0] != 0xde && body[0] != 0xdf) {
		return corrupt("%.8x does not begin a map", body)
	}
	// Decode into a generic value, so that fields unknown to this release survive the re-encoding below.
	var all any
	if err := codec.NewDecoderBytes(body, newHandle()).Decode(&all); err != nil {
		return corrupt("%v", err)
	}
	if n := countContainers(all); n > adminMaxLists {
		return corrupt("too many lists and maps: %d", n)
	}
	if again, err := encode(all); err != nil || !bytes.Equal(again, body) {
		return corrupt("%d bytes in an encoding that no member writes", len(body))
	}
	if err := codec.NewDecoderBytes(body, newHandle()).Decode(w); err != nil {
		return corrupt("%v", err)
	}
	return nil
}

// countContainers counts the lists and maps in v. Their number is limited, because each takes far more space in memory
// than on the wire.
func countContainers(v any) int {
	n := 1
	switch v := v.(type) {
	case []any:
		for _, e := range v {
			n += countContainers(e)
		}
	case map[string]any:
		for _, e := range v { // order: the sum does not depend on it
			n += countContainers(e)
		}
	default:
		n = 0
	}
	return n
}

func corrupt(format string, args ...any) error {
	return fmt.Errorf("admin request: %w: "+format, append([]any{raft.ErrCorrupt}, args...)...)
}
