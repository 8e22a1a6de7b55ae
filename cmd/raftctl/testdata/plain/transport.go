package main

import (
	"errors"
	"flag"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

var (
	step     = flag.Int("step", 0, "the step of a change from plain TCP at --addr to gRPC with TLS at --new-addr")
	grpcAddr = flag.String("new-addr", "", "this member's address for gRPC")
	tcpAddrs = flag.String("old-addrs", "", "all members' addresses for TCP, with commas")
)

func tlsFiles() (cert, key, ca string) {
	return filepath.Join(*tlsDir, "tls.crt"), filepath.Join(*tlsDir, "tls.key"), filepath.Join(*tlsDir, "ca.crt")
}

func listen() (transport.Transport, error) {
	switch {
	case *step > 0:
		return listenInStep(*step, *raftAddr, *grpcAddr, strings.Split(*tcpAddrs, ","))
	case *tlsDir != "":
		return tcptransport.Listen(*raftAddr, tcptransport.WithTLSFiles(tlsFiles()))
	}
	return tcptransport.Listen(*raftAddr)
}

func listenInStep(step int, oldAddr, newAddr string, oldAddrs []string) (transport.Transport, error) {
	cert, key, ca := tlsFiles()
	// readme:begin
	// A member answers at one address only. Its other transport just dials.
	if step == 1 {
		newAddr = "127.0.0.1:0"
	} else {
		oldAddr = "127.0.0.1:0"
	}
	next, err := grpctransport.Listen(newAddr, grpctransport.WithTLSFiles(cert, key, ca))
	if err != nil {
		return nil, err
	}
	if step == 3 {
		return next, nil
	}
	old, err := tcptransport.Listen(oldAddr, tcptransport.WithPlaintext())
	if err != nil {
		return nil, errors.Join(err, next.Close())
	}
	isOld := func(addr string) bool { return slices.Contains(oldAddrs, addr) } // of all members
	if step == 1 {
		return transport.Either(old, next, isOld), nil
	}
	return transport.Either(next, old, func(addr string) bool { return !isOld(addr) }), nil
	// readme:end
}
