package main

import (
	"crypto/tls"

	"github.com/jraft-go/jraft/bench/internal/testbed"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// wire selects the transport between jraft members: plain TCP or gRPC, optionally with TLS or compression.
type wire struct{ tcp, tls, deflate bool }

// suffixDeflate is appended to an implementation's name to enable network compression, as in "jraft-tcp-deflate".
const suffixDeflate = "-deflate"

var wires = map[string]wire{
	nameJraft: {}, nameTCP: {tcp: true}, nameTLS: {tls: true}, nameTCPTLS: {tcp: true, tls: true},
	nameJraft + suffixDeflate: {deflate: true}, nameTCP + suffixDeflate: {tcp: true, deflate: true},
}

// isJraft reports whether a system is the current version of this library, on any transport.
func isJraft(system string) bool {
	_, found := wires[system]
	return found
}

// usesTLS reports whether a system is this library on a transport with TLS.
func usesTLS(system string) bool { return wires[system].tls }

const anyPort = "127.0.0.1:0"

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
