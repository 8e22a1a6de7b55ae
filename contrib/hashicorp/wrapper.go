//go:build go1.27

package raft

import (
	"context"
	"errors"

	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// A program may wrap a NetworkTransport in its own Transport, to count, delay or drop calls. To keep the wrapper
// working, jraft packs its outgoing messages into calls of the wrapper's AppendEntries. The wrapped NetworkTransport
// unpacks them and sends them as usual, so the receiver needs no wrapper.

// findNetwork returns the NetworkTransport behind t, or nil if there is none. t may be the NetworkTransport itself, a
// type that embeds it, or a wrapper that forwards calls to it. The second result is true for a wrapper.
func findNetwork(t Transport) (network *NetworkTransport, wrapped bool) {
	if has, ok := t.(hasNetwork); ok {
		return has.network(), false
	}
	found := make(chan *NetworkTransport, 1)
	t.SetHeartbeatHandler(func(rpc RPC) {
		if n, ok := rpc.Command.(*NetworkTransport); ok {
			offer(found, n, false, nil)
		} else {
			// Reject a real heartbeat RPC. jraft never sends one, so the sender must be running hashicorp/raft.
			rpc.Respond(nil, errOtherLibrary)
		}
	})
	select {
	case network = <-found:
	default:
	}
	return network, network != nil
}

// SetHeartbeatHandler does not handle heartbeats. It calls handler once, with the transport itself as RPC.Command,
// which lets [NewRaft] find the transport inside a wrapper.
func (t *NetworkTransport) SetHeartbeatHandler(handler func(RPC)) {
	if handler != nil {
		handler(RPC{Command: t, RespChan: make(chan RPCResponse, 1)})
	}
}

// throughWrapper is the transport that jraft uses if the program has wrapped a NetworkTransport in its own Transport
// type. Outgoing messages pass through that wrapper. Incoming messages come directly from the NetworkTransport.
type throughWrapper struct {
	namingTransport
	out *tunnel
}

func (t throughWrapper) Send(addr string, msgs []jraft.Message) { t.out.Send(addr, msgs) }

func (t throughWrapper) Call(
	ctx context.Context, addr string, r *transport.Request,
) ([]byte, error) {
	return t.out.Call(ctx, addr, r)
}

// probeID and probeAnswer detect whether a program's Transport wraps a NetworkTransport. When
// NetworkTransport.EncodePeer is called with probeID, which is not a valid server ID, it returns probeAnswer. No other
// transport does that.
const probeID, probeAnswer = "jraft: who is there?", "jraft: a NetworkTransport"

// EncodePeer returns the address.
func (*NetworkTransport) EncodePeer(id ServerID, addr ServerAddress) []byte {
	if id == probeID {
		return []byte(probeAnswer)
	}
	return []byte(addr)
}

// hidesNetwork reports whether t forwards EncodePeer to a NetworkTransport. It is called after findNetwork has found
// none, to detect a wrapper that fails to forward SetHeartbeatHandler.
func hidesNetwork(t Transport) bool {
	return string(t.EncodePeer(probeID, t.LocalAddr())) == probeAnswer
}

var errHiddenNetwork = errors.New("raft: the type that wraps the NetworkTransport must pass " +
	"SetHeartbeatHandler on to it")

// AppendEntries exists for programs that wrap this transport in their own [Transport]. [Raft] then packs its messages
// into AppendEntries calls of the wrapper, and this method unpacks and sends them. It fails with
// [errors.ErrUnsupported] for a real request of hashicorp/raft.
func (t *NetworkTransport) AppendEntries(
	_ ServerID, to ServerAddress, call *AppendEntriesRequest, response *AppendEntriesResponse,
) error {
	t.mu.Lock()
	out := namingTransport{t.grpc, t}
	t.mu.Unlock()
	switch isRequest := call.PrevLogTerm == tunnelRequest && len(call.Entries) == 1; {
	case call.PrevLogTerm != tunnelMessages && !isRequest:
		return errTheirProtocol
	case out.Transport == nil:
		return errHiddenNetwork
	case isRequest:
		request, err := transport.DecodeRequest(call.Entries[0].Data)
		if err != nil {
			return err
		}
		*response = *tunnelResponse(out.Call(context.Background(), peerAddr(to), &request))
	default:
		out.Send(peerAddr(to), tunneledMessages(call))
		response.Success = true
	}
	return nil
}
