//go:build go1.27

package raft

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// tunnel carries jraft's traffic over any hashicorp/raft [Transport], by disguising it as AppendEntries RPCs. It
// implements [transport.Transport].
//
// The entries of an RPC contain either one-way messages, one in each entry, or a single request that needs a reply.
// That reply travels in the Addr field of the response's header. The RPCs have term 0, so a real hashicorp/raft server
// rejects them.
type tunnel struct {
	transport.Registry
	carrier  Transport
	maxBytes int
	life     context.Context
	end      context.CancelFunc
	serving  sync.WaitGroup

	mu sync.Mutex
	// lanes has the send queue for each destination. A queue exists only while a goroutine is draining it.
	lanes map[route]*lane
}

// jraft disguises its traffic as AppendEntries RPCs of the program's transport. These magic values in PrevLogTerm
// identify such an RPC, and say whether it carries one-way messages or a request that needs a reply.
const (
	tunnelMessages = 0x6a72616674_01
	tunnelRequest  = 0x6a72616674_02
)

// tunnelCallBytes limits the size of a call with several messages, because the program's transport may have a size
// limit.
const tunnelCallBytes = 1 << 20

// tunnelErrors lists the errors that can be returned to a peer. An error is sent as its index in this list, in
// AppendEntriesResponse.LastLog. The order is thus part of the wire format, so add new errors only at the end.
var tunnelErrors = [...]error{
	transport.ErrUnreachable, transport.ErrServe, transport.ErrNoMember, transport.ErrNoServer,
	jraft.ErrBusy, jraft.ErrWrongCluster, jraft.ErrTooLarge, jraft.ErrCorrupt,
}

var errOtherLibrary = errors.New("this member runs jraft, and does not talk to hashicorp/raft")

type route struct {
	id   jraft.PeerID
	addr string
	bulk bool
}

// lane is a queue of encoded messages that wait to be sent to one peer.
type lane struct {
	queue []*Log
	bytes int
}

// newTunnel returns a jraft transport that packs its messages into AppendEntries RPCs of the given hashicorp/raft
// transport. It can send at once, but receives only after its listen method is called.
func newTunnel(carrier Transport, maxBytes int) *tunnel {
	t := &tunnel{carrier: carrier, maxBytes: maxBytes, lanes: map[route]*lane{}}
	t.life, t.end = context.WithCancel(context.Background())
	return t
}

func (t *tunnel) listen() {
	calls := t.carrier.Consumer()
	t.serving.Go(func() {
		for {
			select {
			case rpc, open := <-calls:
				if !open {
					return
				}
				t.receive(rpc)
			case <-t.life.Done():
				return
			}
		}
	})
}

func (t *tunnel) Addr() string         { return peerAddr(t.carrier.LocalAddr()) }
func (t *tunnel) MaxMessageBytes() int { return t.maxBytes }

// CheckAddr accepts every address, because only the program's transport knows what addresses mean.
func (*tunnel) CheckAddr(string) error { return nil }

// Close leaves the program's transport open. Calls in flight end with that transport's timeout.
func (t *tunnel) Close() error {
	t.end()
	t.Registry.Close()
	t.serving.Wait()
	return nil
}

func (t *tunnel) Send(addr string, msgs []jraft.Message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range msgs {
		m := &msgs[i]
		to := route{m.To, addr, m.Body.Bulk()}
		l := t.lanes[to]
		if l == nil {
			l = &lane{}
			t.lanes[to] = l
			go t.drain(to)
		}
		if l.bytes+transport.EncodedBytes(m) <= t.maxBytes {
			data := transport.Encode(nil, m)
			l.queue, l.bytes = append(l.queue, &Log{Type: LogNoop, Data: data}), l.bytes+len(data)
		}
	}
}

func (t *tunnel) drain(to route) {
	for batch := t.take(to); batch != nil; batch = t.take(to) {
		// Ignore a failed send, because Raft tolerates lost messages.
		_, _ = t.carry(to, tunnelMessages, batch)
	}
}

// take removes and returns the next batch of messages from a destination's send queue. If the queue is empty, take
// deletes it and returns nil.
func (t *tunnel) take(to route) []*Log {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lanes[to]
	if len(l.queue) == 0 || t.life.Err() != nil {
		delete(t.lanes, to)
		return nil
	}
	n, size := 1, len(l.queue[0].Data)
	for ; n < len(l.queue) && size+len(l.queue[n].Data) <= tunnelCallBytes; n++ {
		size += len(l.queue[n].Data)
	}
	batch := slices.Clone(l.queue[:n])
	l.queue, l.bytes = slices.Delete(l.queue, 0, n), l.bytes-size
	return batch
}

func (t *tunnel) carry(to route, kind uint64, entries []*Log) (*AppendEntriesResponse, error) {
	request := AppendEntriesRequest{PrevLogTerm: kind, Entries: entries}
	request.ProtocolVersion = ProtocolVersionMax
	response := new(AppendEntriesResponse)
	err := t.carrier.AppendEntries(ServerID(to.id), serverAddress(to.addr), &request, response)
	return response, err
}

func (t *tunnel) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	if t.life.Err() != nil {
		return nil, jraft.ErrStopped
	}
	data, err := transport.EncodeRequest(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, transport.MaxCallTime)
	defer cancel()
	to := route{id: r.To, addr: addr}
	var response *AppendEntriesResponse
	call := async(func() (err error) {
		response, err = t.carry(to, tunnelRequest, []*Log{{Type: LogNoop, Data: data}})
		return err
	})
	select {
	case <-call.done:
		err = call.err
	case <-ctx.Done():
		err = ctx.Err()
	case <-t.life.Done():
		return nil, jraft.ErrStopped
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("call %s: %w: %w", addr, transport.ErrUnreachable, err)
	case response.Success:
		return response.Addr, nil
	case response.Term != 0 || response.LastLog >= uint64(len(tunnelErrors)):
		return nil, fmt.Errorf("call %s: %w: it runs another library", addr, transport.ErrUnreachable)
	}
	return nil, fmt.Errorf("call %s: %w: %s", addr, tunnelErrors[response.LastLog], response.Addr)
}

func (t *tunnel) receive(rpc RPC) {
	switch call, _ := rpc.Command.(*AppendEntriesRequest); {
	case call != nil && call.PrevLogTerm == tunnelMessages:
		t.Deliver(tunneledMessages(call))
		rpc.Respond(&AppendEntriesResponse{Success: true}, nil)
	case call != nil && call.PrevLogTerm == tunnelRequest && len(call.Entries) == 1:
		t.serving.Go(func() { rpc.Respond(t.serve(call.Entries[0].Data), nil) })
	default:
		rpc.Respond(nil, errOtherLibrary)
	}
}

func tunneledMessages(call *AppendEntriesRequest) []jraft.Message {
	msgs := make([]jraft.Message, 0, len(call.Entries))
	for _, l := range call.Entries {
		if m, err := transport.Decode(l.Data); err == nil {
			msgs = append(msgs, m)
		}
	}
	return msgs
}

func (t *tunnel) serve(data []byte) *AppendEntriesResponse {
	ctx, cancel := context.WithTimeout(t.life, transport.MaxCallTime)
	defer cancel()
	var kept []byte
	request, err := transport.DecodeRequest(data)
	if err == nil {
		err = t.Serve(ctx, &request, func(reply []byte, release func()) error {
			defer release()
			kept = bytes.Clone(reply)
			return nil
		})
	}
	return tunnelResponse(kept, err)
}

func tunnelResponse(reply []byte, err error) *AppendEntriesResponse {
	response := &AppendEntriesResponse{Success: err == nil}
	response.Addr = reply
	if err != nil {
		kind := slices.IndexFunc(tunnelErrors[:], func(e error) bool { return errors.Is(err, e) })
		response.LastLog, response.Addr = uint64(max(kind, 0)), []byte(err.Error())
	}
	return response
}
