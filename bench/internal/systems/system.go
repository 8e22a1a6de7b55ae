package systems

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/jraft-go/jraft/bench/internal/control"
	"github.com/jraft-go/jraft/bench/internal/workload"
)

// system is the benchmark's interface to one member of a replicated system. Each member runs in its own process. To
// measure another library, implement this interface and add it to newLibrary.
//
// The methods are called in the order below. Calls of apply and read are concurrent, and are made only for workloads
// that the library can run; see [Supports].
type system interface {
	// listen opens a port for the other members, on loopback.
	listen(id, dir string) (addr string, err error)
	// start runs the member. The first peer should lead, if that can be chosen.
	start(peers []control.Peer) error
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

// These are the names of the systems, as flags and reports have them.
const (
	NameJraft  = "jraft"
	NameTCP    = "jraft-tcp"
	NameTLS    = "jraft-tls"
	NameTCPTLS = "jraft-tcp-tls"
	// NameBaseline is another version of jraft. It runs in the executable that the -baseline flag names.
	NameBaseline = "baseline"
	// NameBaselineTCP is that version on tcptransport.
	NameBaselineTCP = "baseline-tcp"
	NameIdeal       = "ideal"
	NameIdealAppend = "ideal-append"
	NameHashicorp   = "hashicorp"
	NameEtcd        = "etcd"
	NameDragonboat  = "dragonboat"

	// NameBolt is jraft with its log in a bbolt file, and NameHashicorpBolt is hashicorp/raft with raft-boltdb.
	NameBolt          = "jraft-bolt"
	NameHashicorpBolt = "hashicorp-bolt"

	// NameService is the key-value service, called through HTTP/1.1.
	NameService = "service"
	// NameServiceH2 is the key-value service, called through the HTTP/2 of net/http.
	NameServiceH2 = "service-h2"
	// NameServiceClient is the key-value service, called through package client.
	NameServiceClient = "service-client"
	// NameServiceAtomic is the key-value service with atomic commands, called through package client.
	NameServiceAtomic = "service-atomic"
	// NameServiceEmpty is a route of the key-value service that does nothing, called through package client. It shows
	// the rate that net/http and TLS allow.
	NameServiceEmpty = "service-empty"
	// NameServiceBaseline is another version of the key-value service, called through HTTP/1.1. It runs in the
	// executable that the -baseline flag names.
	NameServiceBaseline = "service-baseline"
	// NameServiceSustain is the key-value service with the default limits on idempotency keys, for -sustain.
	NameServiceSustain = "service-sustain"

	NameEtcdServer = "etcd-server"
	// NameBulk is a member whose state is one large file. The "install" subcommand uses it to measure snapshot
	// transfers.
	NameBulk = "bulk"
)

// syncsPerWrite returns how often a log syncs for one write. bbolt syncs its pages, and then its meta page.
func syncsPerWrite(bolt bool) uint64 {
	if bolt {
		return 2
	}
	return 1
}

// Ideals names the reference implementations: minimal replicated logs without Raft, which show the best performance
// that the machine allows.
var Ideals = [...]string{NameIdeal, NameIdealAppend}

var (
	// ErrNotLeader invalidates a measurement that needs the leader.
	ErrNotLeader = errors.New("this member does not lead")
	errNoReads   = errors.New("this system has no reads")
)

// Supports reports whether the named implementation can run the workload c.
func Supports(name string, c workload.Cell) bool {
	if name == NameServiceEmpty {
		return c.Kind == workload.KindRead
	}
	if c.IsAsync() {
		isBaseline := name == NameBaseline || name == NameBaselineTCP
		return strings.HasPrefix(name, NameJraft) || name == NameDragonboat || (isBaseline && c.Kind == workload.KindAsync)
	}
	if IsService(name) || name == NameEtcdServer {
		return c.Kind != workload.KindLease && workload.Forwarded[c.Kind] == ""
	} else if c.Kind == workload.KindKeyed {
		return false
	}
	switch name {
	case NameIdeal, NameIdealAppend:
		return c.Kind == workload.KindWrite
	case NameHashicorp, NameHashicorpBolt:
		return c.Kind != workload.KindLease && workload.Forwarded[c.Kind] == ""
	case NameEtcd, NameDragonboat:
		return c.Kind != workload.KindLease
	}
	return true
}

// newSystem creates the member, server or load generator that a child process with these options runs.
func (o MemberOptions) newSystem() (system, error) {
	switch {
	case o.Groups > 0:
		return newSharded(o)
	case o.ID == ClientsID && o.System == NameServiceSustain:
		return newRetryingClients()
	case o.ID == ClientsID:
		return &clients{system: o.System}, nil
	case IsService(o.System):
		return newKVServer(o)
	case o.System == NameEtcdServer:
		return &etcdServer{server: server{addr: o.Addr}, program: o.Etcd}, nil
	case o.System == NameBulk:
		return newBulkMember(o)
	}
	return o.newLibrary()
}

// CheckLibrary returns an error unless the name is that of a library.
func CheckLibrary(name string) error {
	_, err := MemberOptions{System: name}.newLibrary()
	return err
}

// newLibrary returns a member of the library that the options name. Its clients run in the same process.
func (o MemberOptions) newLibrary() (system, error) {
	name, addr := o.System, cmp.Or(o.Addr, AnyPort)
	switch name {
	case NameIdeal:
		return &ideal{disk: &ring{}}, nil
	case NameIdealAppend:
		return &ideal{disk: &grown{}}, nil
	case NameJraft, NameTCP, NameTLS, NameTCPTLS, NameJraft + SuffixDeflate, NameTCP + SuffixDeflate:
		return &jraft{wire: wires[name], addr: addr, recovery: o.Recovery}, nil
	case NameBolt:
		return &jraft{wire: wires[name], addr: addr, recovery: o.Recovery, bolt: true}, nil
	case NameHashicorp, NameHashicorpBolt:
		return &hashicorp{addr: addr, recovery: o.Recovery, bolt: name == NameHashicorpBolt}, nil
	case NameEtcd:
		return &etcd{addr: addr, recovery: o.Recovery, fatal: o.Fatal}, nil
	case NameDragonboat:
		return &dragonboats{addr: addr, recovery: o.Recovery}, nil
	}
	return nil, fmt.Errorf("unknown system %q", name)
}

// IsService reports whether a system is the typed service of kv.go.
func IsService(system string) bool { return strings.HasPrefix(system, NameService) }
