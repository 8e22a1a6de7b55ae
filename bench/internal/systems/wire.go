package systems

import (
	"crypto/tls"

	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// wire selects the transport between jraft members: plain TCP or gRPC, optionally with TLS or compression.
type wire struct{ tcp, tls, deflate bool }

// SuffixDeflate is appended to an implementation's name to enable network compression, as in "jraft-tcp-deflate".
const SuffixDeflate = "-deflate"

var wires = map[string]wire{
	NameJraft: {}, NameBolt: {}, NameTCP: {tcp: true}, NameTLS: {tls: true}, NameTCPTLS: {tcp: true, tls: true},
	NameJraft + SuffixDeflate: {deflate: true}, NameTCP + SuffixDeflate: {tcp: true, deflate: true},
}

// IsJraft reports whether a system is the current version of this library, on any transport.
func IsJraft(system string) bool {
	_, found := wires[system]
	return found
}

// UsesTLS reports whether a system is this library on a transport with TLS.
func UsesTLS(system string) bool { return wires[system].tls }

// AnyPort is the address that lets the operating system choose a port on loopback.
const AnyPort = "127.0.0.1:0"

func (w wire) listen(addr, id string) (_ transport.Transport, err error) {
	if w.deflate {
		return w.listenDeflate(addr)
	}
	var config *tls.Config
	if w.tls {
		if config, err = testbed.MutualTLS(id); err != nil {
			return nil, err
		}
	}
	if w.tcp {
		return listenTCP(addr, config)
	}
	opts := []grpctransport.Option{grpctransport.WithCluster(benchCluster)}
	if config != nil {
		opts = append(opts, grpctransport.WithTLS(config, config))
	}
	return grpctransport.Listen(addr, opts...)
}
