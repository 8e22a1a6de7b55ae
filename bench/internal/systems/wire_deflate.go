//go:build !older

package systems

import (
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// listenDeflate starts a transport that compresses.
func (w wire) listenDeflate(addr string) (transport.Transport, error) {
	if w.tcp {
		return tcptransport.Listen(addr, tcptransport.WithCluster(benchCluster), tcptransport.WithCompression())
	}
	return grpctransport.Listen(addr, grpctransport.WithCluster(benchCluster), grpctransport.WithCompression())
}
