package main

import (
	"errors"
	"fmt"
)

// peer is one of the three members.
type peer struct {
	ID   string `json:"id"`
	Addr string `json:"addr"`
}

// system is the benchmark's interface to one member of a replicated system. Each member runs in its own process. To
// measure another library, implement this interface and add it to newSystem.
//
// The methods are called in the order below. Calls of apply and read are concurrent, and are made only for workloads
// that the library can run; see [supports].
type system interface {
	// listen opens a port for the other members, on loopback.
	listen(id, dir string) (addr string, err error)
	// start runs the member. The first peer should lead, if that can be chosen.
	start(peers []peer) error
	// leads reports whether this member is the leader.
	leads() bool
	// apply returns when cmd is durable on a majority and applied here. cmd never changes.
	apply(cmd []byte) error
	// read returns when the local state may be read linearizably. It may return errNoReads.
	read() error
	// syncs returns how often this member has synced a file.
	syncs() uint64
	stop() error
}

const (
	nameJraft  = "jraft"
	nameTCP    = "jraft-tcp"
	nameTLS    = "jraft-tls"
	nameTCPTLS = "jraft-tcp-tls"
	// nameBaseline is another version of jraft. It runs in the executable that the -baseline flag names.
	nameBaseline    = "baseline"
	nameIdeal       = "ideal"
	nameIdealAppend = "ideal-append"
	nameHashicorp   = "hashicorp"
	nameEtcd        = "etcd"
	nameDragonboat  = "dragonboat"

	// nameService is the key-value service, called through HTTP/1.1.
	nameService = "service"
	// nameServiceH2 is the key-value service, called through the HTTP/2 of net/http.
	nameServiceH2 = "service-h2"
	// nameServiceClient is the key-value service, called through package client.
	nameServiceClient = "service-client"
	// nameServiceAtomic is the key-value service with typed.Atomic, called through package client.
	nameServiceAtomic = "service-atomic"
	// nameServiceEmpty is a route of the key-value service that does nothing, called through package client. It shows
	// the rate that net/http and TLS allow.
	nameServiceEmpty = "service-empty"
	// nameServiceBaseline is another version of the key-value service, called through HTTP/1.1. It runs in the
	// executable that the -baseline flag names.
	nameServiceBaseline = "service-baseline"
	// nameServiceSustain is the key-value service with the default limits on idempotency keys, for -sustain.
	nameServiceSustain = "service-sustain"

	nameEtcdServer = "etcd-server"
	// nameBulk is a member whose state is one large file. The "install" subcommand uses it to measure snapshot
	// transfers.
	nameBulk = "bulk"
)

// ideals names the reference implementations: minimal replicated logs without Raft, which show the best performance
// that the machine allows.
var ideals = [...]string{nameIdeal, nameIdealAppend}

var (
	errNotLeader = errors.New("this member does not lead")
	errNoReads   = errors.New("this system has no reads")
)

// supports reports whether the named implementation can run the workload c.
func supports(name string, c cell) bool {
	if name == nameServiceEmpty {
		return c.Kind == kindRead
	}
	if isService(name) || name == nameEtcdServer {
		return c.Kind != kindLease && forwarded[c.Kind] == ""
	} else if c.Kind == kindKeyed {
		return false
	}
	switch name {
	case nameIdeal, nameIdealAppend:
		return c.Kind == kindWrite
	case nameHashicorp:
		return c.Kind != kindLease && forwarded[c.Kind] == ""
	case nameEtcd, nameDragonboat:
		return c.Kind != kindLease
	}
	return true
}

// newSystem creates the member, server or load generator that a child process with these options runs.
func (o memberOptions) newSystem() (system, error) {
	switch {
	case o.groups > 0:
		return newSharded(o)
	case o.id == clientsID && o.system == nameServiceSustain:
		return newRetryingClients()
	case o.id == clientsID:
		return &clients{system: o.system}, nil
	case isService(o.system):
		return newKVServer(o)
	case o.system == nameEtcdServer:
		return &etcdServer{server: server{addr: o.addr}, program: o.etcd}, nil
	case o.system == nameBulk:
		return newBulkMember(o)
	}
	return newSystem(o.system, o.fatal)
}

// checkLibrary returns an error unless the name is that of a library.
func checkLibrary(name string) error {
	_, err := newSystem(name, nil)
	return err
}

// newSystem returns a member of the named library. Its clients run in the same process.
func newSystem(name string, fatal func(error)) (system, error) {
	switch name {
	case nameIdeal:
		return &ideal{disk: &ring{}}, nil
	case nameIdealAppend:
		return &ideal{disk: &grown{}}, nil
	case nameJraft, nameTCP, nameTLS, nameTCPTLS, nameJraft + suffixDeflate, nameTCP + suffixDeflate:
		return &jraft{wire: wires[name]}, nil
	case nameHashicorp:
		return &hashicorp{}, nil
	case nameEtcd:
		return &etcd{fatal: fatal}, nil
	case nameDragonboat:
		return &dragonboats{}, nil
	}
	return nil, fmt.Errorf("unknown system %q", name)
}
