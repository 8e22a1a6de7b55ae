//go:build baseline

package main

import (
	"crypto/tls"
	"errors"

	"github.com/jraft-go/jraft/transport"
)

// The script build-baseline compiles this program against an older library. This file stands in
// for the parts that a library without Hosts lacks.

var errBaseline = errors.New("this baseline runs one group over gRPC")

func listenTCP(string, *tls.Config) (transport.Transport, error) { return nil, errBaseline }
func newJraftHost(wire, string, int) (host, error)               { return nil, errBaseline }
