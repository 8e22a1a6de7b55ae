package grpctransport

import (
	"context"

	"github.com/jraft-go/jraft/transport"
)

// Fetch sends a request of the kind [transport.SnapshotRequest], and returns the reply.
//
// Deprecated: Use [Transport.Call].
func (t *Transport) Fetch(
	ctx context.Context, addr string, c transport.Call, body []byte,
) ([]byte, error) {
	return t.Call(ctx, addr, &transport.Request{Cluster: c.Cluster, Group: c.Group, From: c.From,
		To: c.To, Body: body, ReplyBuffer: c.Into})
}
