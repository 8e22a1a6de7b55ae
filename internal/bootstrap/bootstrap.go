// Package bootstrap decides whether a member without a log may bootstrap a group. A standalone member, the autopilot, a
// cluster and the simulator all use this rule.
//
// An empty directory does not show whether the group is new or a volume is missing. A member that guesses wrong creates a
// second group, which serves an empty state and acknowledges writes. So by default a member bootstraps only a group that is
// confined to one machine, as in a test or a first trial.
package bootstrap

import (
	"net"

	"github.com/jraft-go/jraft/internal/address"
)

// Mode has the values of node.BootstrapMode.
type Mode uint8

// The modes.
const (
	Default Mode = iota
	IfEmpty
	Never
)

// Transport is the part of a transport.Transport that the rule needs.
type Transport interface{ Addr() string }

// InMemory is embedded by the transports of a transport.Network, which reach no other process.
type InMemory struct{}

func (InMemory) inMemory() {}

// IsInMemory reports whether a transport embeds [InMemory].
func IsInMemory(t Transport) bool {
	_, ok := t.(interface{ inMemory() })
	return ok
}

// Facts are the inputs of the rule.
type Facts struct {
	Mode Mode
	// HadLog is set if the member's log is empty, while its directory shows that the member has had entries.
	HadLog bool
	// remoteAddr is an address that may be on another machine. It is valid if isRemote is set.
	remoteAddr string
	isRemote   bool
}

// FactsOf returns the facts that a member's options give. addrs are the addresses of its initial peers, or of its seeds.
func FactsOf(mode Mode, t Transport, addrs []string) Facts {
	f := Facts{Mode: mode}
	if IsInMemory(t) {
		return f
	}
	// A member in a group of another Raft library bootstraps as that library's members do; see transport.Foreign.
	if foreign, ok := t.(interface{ Library() string }); ok && foreign.Library() != "" {
		return f
	}
	for _, addr := range append([]string{t.Addr()}, addrs...) {
		host, _, _ := net.SplitHostPort(addr) // an address of another form is not on loopback
		if !address.IsLoopback(host) {
			f.remoteAddr, f.isRemote = addr, true
			break
		}
	}
	return f
}

// IsAllowed reports whether the member may bootstrap a group if it has no log.
func (f Facts) IsAllowed() bool { return f.WhyNot() == "" }

// WhyNot returns a clause that says why the member may not bootstrap a group, or "" if it may.
func (f Facts) WhyNot() string {
	switch {
	case f.Mode == IfEmpty:
		return ""
	case f.Mode == Never:
		return "Options.Bootstrap is BootstrapNever, or is not set in a Host"
	case f.HadLog:
		return "its directory shows that it has had a log (to start anew, empty the whole directory)"
	case f.isRemote:
		return "Options.Bootstrap is not set, and the address " + f.remoteAddr + " is not on loopback"
	}
	return ""
}
