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

// system is one member of a replicated system, in a process of its own. To measure another library, implement system
// and add it to newSystem. The methods are called in the order below. The methods apply and read are called
// concurrently, and only for the cells that the function supports accepts.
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
	nameJraft       = "jraft"
	nameTCP         = "jraft-tcp"
	nameTLS         = "jraft-tls"
	nameTCPTLS      = "jraft-tcp-tls"
	nameBaseline    = "baseline" // jraft, in the program of -baseline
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
	// nameServiceBaseline is the key-value service in the program of -baseline, called through HTTP/1.1.
	nameServiceBaseline = "service-baseline"
	// nameServiceSustain is the key-value service with the default limits on idempotency keys, for -sustain.
	nameServiceSustain = "service-sustain"

	nameEtcdServer = "etcd-server"
	nameBulk       = "bulk" // used by the subcommand install
)

// ideals are the systems that others are compared with.
var ideals = [...]string{nameIdeal, nameIdealAppend}

var (
	errNotLeader = errors.New("this member does not lead")
	errNoReads   = errors.New("this system has no reads")
)

// supports reports whether a system can serve a cell.
func supports(name string, c cell) bool {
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

// newSystem returns the system that a child process with these options runs.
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
	return newSystem(o.system)
}

// newSystem returns a member of the named library. Its clients run in the same process.
func newSystem(name string) (system, error) {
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
		return &etcd{}, nil
	case nameDragonboat:
		return &dragonboats{}, nil
	}
	return nil, fmt.Errorf("unknown system %q", name)
}
