package rpc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// The transport may deliver a batch of frames twice, with any delay. So each batch carries a stamp, with which the
// receiver detects duplicates.
//
// The sender numbers its batches. Its send window has a fixed number of slots, each with at most one batch in flight.
// So the receiver only has to remember the last batch number of each slot.
//
// The receiver forgets these numbers when it restarts, or when the sender has long been idle. To stay safe, it puts a
// short-lived token in its acknowledgements, and accepts requests only in batches that echo a valid token. By the time
// a batch's number is forgotten, its token has expired.

// stamp identifies a batch of RPC frames, so that the receiver can detect duplicates.
type stamp struct {
	// link is a random ID of the sender's [link] to this receiver. Each link numbers its batches separately, and keeps
	// its ID when the transport reconnects.
	link   uint64
	token  uint64
	number uint64
	slot   byte
}

// append encodes the stamp. Its length is fixed, so it can be overwritten in place.
func (s stamp) append(b []byte) []byte {
	var data [17]byte
	binary.LittleEndian.PutUint64(data[:], s.token)
	binary.LittleEndian.PutUint64(data[8:], s.number)
	data[16] = s.slot
	return whole(kindStamp, s.link, data[:]).append(b)
}

func decodeStamp(f *frame) (stamp, error) {
	r := Fields{Rest: f.data}
	s := stamp{link: f.id, token: r.Uint64(), number: r.Uint64(), slot: r.Byte()}
	if s.slot >= window {
		return s, fmt.Errorf("%w: a batch in slot %d", raft.ErrCorrupt, s.slot)
	}
	return s, r.Err()
}

// stamps is the receiver's state for detecting duplicate batches.
type stamps struct {
	// token is a counter that starts at a random value, and increases with each timer tick. Senders learn it from
	// acknowledgements and echo it in their batches, which shows how old a batch is.
	token uint64
	links map[linkKey]*slots
}

type linkKey struct {
	from raft.PeerID
	link uint64
}

type slots struct {
	last [window]uint64
	// token is the receiver's tick count when this sender's last batch arrived. It is used to expire idle senders.
	token uint64
}

func newStamps(random uint64) stamps { return stamps{random, map[linkKey]*slots{}} }

func (s *stamps) expired(token uint64) bool { return s.token-token > tokenTicks }

func (s *stamps) tick() {
	s.token++
	maps.DeleteFunc(s.links, func(_ linkKey, l *slots) bool { return s.expired(l.token) })
}

var (
	errRepeated = errors.New("the batch was already received, or its sender has abandoned it")
	errStale    = errors.New("the token of the batch has expired")
)

// admit returns an error if a received batch must be dropped, for example because it is a duplicate. It accepts each
// batch of requests at most once.
func (s *stamps) admit(from raft.PeerID, frames []frame) error {
	if len(frames) == 0 || frames[0].kind != kindStamp {
		return fmt.Errorf("%w: the batch has no stamp", raft.ErrCorrupt)
	}
	if len(frames) == 1 || (len(frames) == 2 && frames[1].kind == kindLife) {
		// A ping has no effect that could be repeated.
		return nil
	}
	st, err := decodeStamp(&frames[0])
	if err != nil {
		return err
	}
	key := linkKey{from, st.link}
	l := s.links[key]
	isRequest := func(f frame) bool { return f.kind == kindRequest }
	switch {
	case l != nil && st.number <= l.last[st.slot]:
		return errRepeated
	case s.expired(st.token) && slices.ContainsFunc(frames, isRequest):
		return errStale
	case l == nil && len(s.links) >= maxLinks:
		return fmt.Errorf("%w: %d links lead to this process", raft.ErrBusy, maxLinks)
	case l == nil:
		l = &slots{}
		s.links[key] = l
	}
	l.last[st.slot], l.token = st.number, s.token
	return nil
}
