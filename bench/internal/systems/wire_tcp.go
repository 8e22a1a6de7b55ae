//go:build !baseline

package systems

import (
	"crypto/tls"

	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// listenTCP starts a tcptransport, with TLS unless config is nil.
func listenTCP(addr string, config *tls.Config) (transport.Transport, error) {
	opts := []tcptransport.Option{tcptransport.WithCluster(benchCluster)}
	if config != nil {
		opts = append(opts, tcptransport.WithTLS(config, config))
	}
	return tcptransport.Listen(addr, opts...)
}
