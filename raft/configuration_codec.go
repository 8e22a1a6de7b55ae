package raft

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"sync"
	"unique"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// wireConfiguration is the msgpack map in a configuration entry. Fields may be added, but their
// names never reused.
type wireConfiguration struct {
	Voters   []wirePeer `codec:"voters"`
	Learners []wirePeer `codec:"learners,omitempty"`
	Outgoing []wirePeer `codec:"outgoing,omitempty"`
	Origin   uint32     `codec:"origin,omitempty"`

	Incarnations []wireIncarnation `codec:"incarnations,omitempty"`
	Moved        []PeerID          `codec:"moved,omitempty"`
	Unconfirmed  []PeerID          `codec:"unconfirmed,omitempty"`
	Life         uint64            `codec:"life,omitempty"`

	RecoveryTerm  Term  `codec:"recovery_term,omitempty"`
	RecoveryIndex Index `codec:"recovery_index,omitempty"`

	Descriptions []wireDescription `codec:"descriptions,omitempty"`
	Version      uint32            `codec:"version,omitempty"`

	Verified  Index    `codec:"verified,omitempty"`
	Agreed    []PeerID `codec:"agreed,omitempty"`
	Diverged  []PeerID `codec:"diverged,omitempty"`
	Disputed  []PeerID `codec:"disputed,omitempty"`
	Verifying Index    `codec:"verifying,omitempty"`

	Schemas []wireSchema `codec:"schemas,omitempty"`

	SkipTerm  Term  `codec:"skip_term,omitempty"`
	SkipIndex Index `codec:"skip_index,omitempty"`
}

type wireSchema struct {
	Members []PeerID `codec:"members"`
	Data    []byte   `codec:"data"`
}

type wireDescription struct {
	ID      PeerID            `codec:"id"`
	Version uint32            `codec:"version,omitempty"`
	Labels  map[string]string `codec:"labels,omitempty"`
}

type wireIncarnation struct {
	ID     string `codec:"id"`
	Number uint64 `codec:"number"`
}

type wirePeer struct {
	ID       string `codec:"id"`
	Addr     string `codec:"addr"`
	Priority int64  `codec:"priority,omitempty"`
}

// msgpack returns the shared codec handle. A new handle would have to analyze the types by reflection again.
var msgpack = sync.OnceValue(func() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.Canonical = true // equal configurations must encode to equal bytes on every member
	return h
})

// Encoders and decoders are pooled, because each takes more memory than a configuration, and starting a group uses
// dozens of them. An encoder or decoder that has returned an error is not reused.
var (
	encoders = sync.Pool{New: func() any { return codec.NewEncoderBytes(new([]byte), msgpack()) }}
	decoders = sync.Pool{New: func() any { return codec.NewDecoderBytes(nil, msgpack()) }}
)

func encode(w *wireConfiguration) (out []byte, err error) {
	e := encoders.Get().(*codec.Encoder)
	e.ResetBytes(&out)
	if err = e.Encode(w); err == nil {
		encoders.Put(e)
	}
	return out, err
}

// decode decodes data, and returns how many bytes it has read.
func decode[T any](data []byte, into *T) (int, error) {
	// Handle empty input here. A pooled decoder ignores ResetBytes(nil), and would keep its previous input.
	if len(data) == 0 {
		return 0, io.EOF
	}
	d := decoders.Get().(*codec.Decoder)
	d.ResetBytes(data)
	if err := d.Decode(into); err != nil {
		return 0, err
	}
	defer decoders.Put(d)
	return d.NumBytesRead(), nil
}

// EncodeConfiguration returns the data of a configuration entry. It does not contain the index,
// which is that of the entry.
func EncodeConfiguration(c Configuration) []byte {
	v := &c.Verification
	w := wireConfiguration{
		Voters: toWire(c.Voters), Learners: toWire(c.Learners), Outgoing: toWire(c.Outgoing),
		Origin: c.Origin, Moved: c.Moved, Unconfirmed: c.Unconfirmed, Life: c.Life, Version: c.Version,
		Verified: v.Index, Agreed: v.Agreed, Diverged: v.Diverged, Disputed: v.Disputed,
		Verifying: v.Pending, RecoveryTerm: c.Recovery.Term, RecoveryIndex: c.Recovery.Index,
		SkipTerm: c.SkipTo.Term, SkipIndex: c.SkipTo.Index,
	}
	for _, d := range c.Descriptions {
		w.Descriptions = append(w.Descriptions, wireDescription(d))
	}
	for _, s := range c.Schemas {
		w.Schemas = append(w.Schemas, wireSchema{orNil(s.Members), append([]byte{}, s.Data...)})
	}
	for _, i := range c.Incarnations {
		w.Incarnations = append(w.Incarnations, wireIncarnation{string(i.ID), i.Number})
	}
	out, err := encode(&w)
	if err != nil {
		// These types can always be encoded, so the error is a bug, not bad input.
		panic(fmt.Sprintf("raft: encode configuration: %v", err))
	}
	return out
}

// DecodeConfiguration decodes the data of the configuration entry at index i. The result is valid
// and shares no memory with data.
func DecodeConfiguration(i Index, data []byte) (Configuration, error) {
	if err := checkSize(data); err != nil {
		return Configuration{}, fmt.Errorf("raft: configuration at index %d: %w", i, err)
	}
	var w wireConfiguration
	n, err := decode(bytes.Clone(data), &w)
	if err != nil {
		return Configuration{}, fmt.Errorf("raft: configuration at index %d: %w", i, err)
	}
	if n != len(data) {
		return Configuration{}, fmt.Errorf("raft: configuration at index %d: %d trailing bytes",
			i, len(data)-n)
	}
	c := Configuration{
		Index: i, Voters: fromWire(w.Voters), Learners: fromWire(w.Learners),
		Outgoing: fromWire(w.Outgoing), Origin: w.Origin, Life: w.Life, Version: w.Version,
		Moved: orNil(w.Moved), Recovery: LogID{Term: w.RecoveryTerm, Index: w.RecoveryIndex},
		SkipTo: LogID{Term: w.SkipTerm, Index: w.SkipIndex}, Unconfirmed: orNil(w.Unconfirmed),
		Verification: Verification{
			w.Verified, orNil(w.Agreed), orNil(w.Diverged), orNil(w.Disputed), w.Verifying,
		},
	}
	for _, d := range w.Descriptions {
		if len(d.Labels) == 0 {
			d.Labels = nil
		}
		c.Descriptions = append(c.Descriptions, Description(d))
	}
	for _, s := range w.Schemas {
		c.Schemas = append(c.Schemas, Schema{orNil(s.Members), shared(string(s.Data))})
	}
	for _, n := range w.Incarnations {
		c.Incarnations = append(c.Incarnations, Incarnation{PeerID(shared(n.ID)), n.Number})
	}
	if err := c.Validate(); err != nil {
		return Configuration{}, fmt.Errorf("raft: configuration at index %d: %w", i, err)
	}
	return c, nil
}

// maxConfigurationBytes limits the size of an encoded configuration, which must fit into every message that carries a
// snapshot's metadata.
const maxConfigurationBytes = 64 << 10

// checkSize limits the lengths of the lists before they are decoded, because an empty element is a single byte when
// encoded, but hundreds of bytes in memory. A configuration may come from a malicious peer.
func checkSize(data []byte) error {
	if len(data) > maxConfigurationBytes {
		return fmt.Errorf("it has %d bytes, the limit is %d", len(data), maxConfigurationBytes)
	}
	var lists struct {
		Voters   codec.Raw `codec:"voters"`
		Learners codec.Raw `codec:"learners"`
		Outgoing codec.Raw `codec:"outgoing"`

		Incarnations codec.Raw `codec:"incarnations"`
		Moved        codec.Raw `codec:"moved"`
		Unconfirmed  codec.Raw `codec:"unconfirmed"`
		Descriptions codec.Raw `codec:"descriptions"`
		Agreed       codec.Raw `codec:"agreed"`
		Diverged     codec.Raw `codec:"diverged"`
		Disputed     codec.Raw `codec:"disputed"`
		Schemas      codec.Raw `codec:"schemas"`
	}
	if _, err := decode(data, &lists); err != nil {
		return err
	}
	for _, list := range [...][]byte{lists.Voters, lists.Learners, lists.Outgoing} {
		if n := listLength(list); n > MaxMembers {
			return fmt.Errorf("it has a list of %d members, the limit is %d", n, MaxMembers)
		}
	}
	// This list has an element per voter. Allow twice the limit, because a joint configuration has old and new voters.
	if n := listLength(lists.Incarnations); n > 2*MaxMembers {
		return fmt.Errorf("it has a list of %d incarnations, the limit is %d", n, 2*MaxMembers)
	}
	for _, list := range [][]byte{
		lists.Moved, lists.Unconfirmed, lists.Descriptions, lists.Agreed, lists.Diverged, lists.Disputed, lists.Schemas,
	} {
		if n := listLength(list); n > 2*MaxMembers {
			return fmt.Errorf("it has metadata about %d members, the limit is %d", n, 2*MaxMembers)
		}
	}
	return nil
}

// listLength reads the length from the header of a msgpack array. It returns 0 for the short encoding of up to 15
// elements, because such an array can't exceed any limit.
func listLength(raw []byte) int {
	switch {
	case len(raw) > 2 && raw[0] == 0xdc:
		return int(binary.BigEndian.Uint16(raw[1:]))
	case len(raw) > 4 && raw[0] == 0xdd:
		return int(min(binary.BigEndian.Uint32(raw[1:]), math.MaxInt32))
	}
	return 0
}

// orNil copies ids, and returns nil for an empty list, so that the result is unchanged by encoding and decoding.
func orNil(ids []PeerID) []PeerID { return append([]PeerID(nil), ids...) }

func toWire(list []Peer) (out []wirePeer) {
	for _, p := range list {
		out = append(out, wirePeer{string(p.ID), p.Addr, int64(p.Priority)})
	}
	return out
}

func fromWire(list []wirePeer) (out []Peer) {
	for _, p := range list {
		out = append(out, Peer{PeerID(shared(p.ID)), shared(p.Addr), int(p.Priority)})
	}
	return out
}

// shared interns s. Thousands of groups name the same few peers, and compare their ids constantly.
func shared(s string) string { return unique.Make(s).Value() }
