package mesh

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// maxSenders limits the member ids that are remembered for one stream.
const maxSenders = 64

// inbound is the receiving side of a message stream from a peer.
type inbound struct {
	t      *Transport
	stream InStream
	*Remote
	counters *counters
	// pingTime is the stream's idle timer. Each pong that this side sends resets it.
	pingTime *time.Timer
	pongedAt time.Time
	warned   bool
	senders  map[raft.PeerID]raft.GroupID // the members that have sent on this stream; used only by the receiving goroutine
	// speaksFor is the peer for whose address the remote process has last introduced a member, or nil. Only the
	// receiving goroutine uses it.
	speaksFor *peer
}

// ServeStream receives messages until the stream ends or times out, or the transport is closed. The caller must then
// end the stream, and send any returned error to the peer.
func (t *Transport) ServeStream(r *Remote, stream InStream) error {
	in := &inbound{t: t, stream: stream, Remote: r, counters: new(counters),
		senders: make(map[raft.PeerID]raft.GroupID)}
	if r.peer != nil { // a peer that advertises no address is not counted in Stats
		in.counters = &r.peer.counters
	}
	done := make(chan error, 1)
	in.pingTime = time.NewTimer(t.o.Times.Orphan)
	defer in.pingTime.Stop()
	// This goroutine may still be blocked in Receive when ServeStream returns. It exits once the caller ends the
	// stream. Transport.Close waits for the goroutine.
	if !t.Spawn(func() { done <- in.receive() }) {
		return ErrShutdown
	}
	expired := time.NewTimer(in.remaining())
	defer expired.Stop()
	select {
	case err := <-done:
		return err
	case <-in.pingTime.C:
		return ErrNoPing
	case <-expired.C:
		return fmt.Errorf("%w: the certificate has expired", ErrIdentity)
	case <-t.serving.Done():
		return ErrShutdown
	}
}

func (in *inbound) receive() error {
	f := Incoming{MaxMessageBytes: in.t.o.MaxMessageBytes, registry: &in.t.registry, onProgress: in.reportProgress}
	if in.compresses && in.lane == laneBulk {
		f.inflater = new(inflater)
	}
	finished := false
	defer func() {
		if in.speaksFor != nil && !finished {
			in.speaksFor.expected.forgetSpeaker(in.process)
		}
		in.onEnd(finished)
	}()
	for {
		clear(f.Msgs)
		f.Msgs, f.unknown, f.malformed, f.Flags = f.Msgs[:0], 0, 0, 0
		err := in.stream.Receive(&f)
		if errors.Is(err, io.EOF) {
			finished = true
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: receive: %w", in.t.o.name, err)
		}
		in.conn.Consumed(f.Bytes)
		in.deliver(&f)
		if err := in.acknowledge(&f); err != nil {
			return err
		}
	}
}

// acknowledge sends a pong after a complete frame, if the frame is a ping or a pong is due.
func (in *inbound) acknowledge(f *Incoming) error {
	if f.Flags&flagPing == 0 && !in.isPongDue() {
		return nil
	}
	if !f.hasIntroductions() {
		return in.sendPong(Outgoing{Flags: flagPong})
	}
	in.noteIntroductions(f.introductions)
	return in.sendPong(introducing(flagPong, in.t.members.answer(f.introductions)))
}

// reportProgress sends a pong during a large frame, if one is due.
func (in *inbound) reportProgress() {
	if in.isPongDue() {
		// Ignore the error. The stream is then broken, so receiving fails too.
		_ = in.sendPong(Outgoing{Flags: flagPong | flagPartial})
	}
}

// isPongDue allows up to four unsolicited pongs per ping interval while log entries are arriving, because on a slow link
// the pings may be stuck behind the entries.
func (in *inbound) isPongDue() bool {
	return in.lane == laneBulk && time.Since(in.pongedAt) >= in.t.o.Times.Ping/4
}

func (in *inbound) sendPong(pong Outgoing) error {
	in.pongedAt = time.Now()
	in.pingTime.Reset(in.t.o.Times.Orphan)
	return in.stream.Send(&pong)
}

// deliver passes the messages of a frame to the local members. It drops messages whose sender is not named in the
// peer's certificate.
func (in *inbound) deliver(f *Incoming) {
	msgs, refused := f.Msgs, f.malformed
	if in.ids != nil {
		msgs = f.Msgs[:0]
		for _, m := range f.Msgs {
			if in.allows(m.From) {
				msgs = append(msgs, m)
			}
		}
		if forged := len(f.Msgs) - len(msgs); forged > 0 {
			refused += forged
			f.malformedErr = fmt.Errorf("%w: it does not name the sender", ErrIdentity)
		}
	}
	for i := range msgs {
		in.addSender(msgs[i].Group, msgs[i].From)
	}
	misaddressed := in.t.registry.Deliver(msgs)
	in.counters.received.Add(uint64(len(msgs) - misaddressed))
	in.counters.receivedBytes.Add(uint64(f.Bytes))
	in.counters.refused.Add(uint64(refused + misaddressed + f.unknown))
	if refused > 0 && !in.warned {
		in.warned = true
		in.t.o.Logger.Warn(in.t.o.name+": refused a message; further ones on this stream are counted "+
			"in Stats", "error", f.malformedErr)
	}
}
