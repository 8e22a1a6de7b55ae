//go:build baseline

package systems

import (
	"crypto/tls"
	"errors"

	"github.com/jraft-go/jraft/transport"
)

// The build-baseline script compiles this benchmark against an older version of the library. This file has stubs for
// the features that such a version may lack: the TCP transport and node.Host.

var errBaseline = errors.New("this baseline runs one group over gRPC")

func listenTCP(string, *tls.Config) (transport.Transport, error) { return nil, errBaseline }
func newJraftHost(wire, string, int) (host, error)               { return nil, errBaseline }
