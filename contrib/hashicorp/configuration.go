//go:build go1.27

package raft

//lint:file-ignore SA1019 Staging is deprecated there, and means just what is needed here.

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/hashicorp/go-msgpack/v2/codec"

	jraft "github.com/jraft-go/jraft/raft"
)

// jraft normally gives each group a random "life" ID, and each member's data directory a random "incarnation" ID.
// hashicorp/raft has neither, so these fixed values are used instead.
//
// They must equal message.PortableLife and message.ForeignIncarnation. That internal package can't be imported here,
// because this package is also built under the import path of hashicorp/raft.
const (
	portableLife       = 1
	foreignIncarnation = 1
)

// opaquePort is a dummy port. jraft expects addresses of the form host:port, so it is appended to all other addresses,
// such as those of [InmemTransport].
const opaquePort = ":opaque"

func peerAddr(a ServerAddress) string {
	if a == "" {
		return "" // an empty address is invalid in both libraries
	}
	host, port, err := net.SplitHostPort(string(a))
	if err == nil && host != "" && port != "" && !strings.HasSuffix(string(a), opaquePort) {
		return string(a)
	}
	return url.QueryEscape(string(a)) + opaquePort
}

func serverAddress(addr string) ServerAddress {
	if escaped, ok := strings.CutSuffix(addr, opaquePort); ok {
		if plain, err := url.QueryUnescape(escaped); err == nil {
			return ServerAddress(plain)
		}
	}
	return ServerAddress(addr)
}

// ourConfiguration converts a configuration of hashicorp/raft to jraft's.
//
// Every member must get the same result. So it uses constants for the IDs that jraft normally picks at random: Life for
// the group, and Incarnations for the voters' data directories. Origin, the checksum of the peers that a group was
// bootstrapped with, stays unset, because jraft only continues an existing group here.
func ourConfiguration(index uint64, c Configuration) (jraft.Configuration, error) {
	ours := jraft.Configuration{Index: jraft.Index(index), Life: portableLife}
	for _, s := range c.Servers {
		p := jraft.Peer{ID: jraft.PeerID(s.ID), Addr: peerAddr(s.Address)}
		if s.Suffrage == Staging {
			p.Priority = stagingPriority
		}
		if s.Suffrage != Voter {
			ours.Learners = append(ours.Learners, p)
			continue
		}
		ours.Voters = append(ours.Voters, p)
		ours.Incarnations = append(ours.Incarnations,
			jraft.Incarnation{ID: p.ID, Number: foreignIncarnation})
	}
	return ours, ours.Validate()
}

// theirConfiguration converts c to a configuration of hashicorp/raft, with the servers sorted by id. For a joint
// configuration, it returns the target.
func theirConfiguration(c jraft.Configuration) Configuration {
	var servers []Server
	for suffrage, peers := range [...][]jraft.Peer{Voter: c.Voters, Nonvoter: c.Learners} {
		for _, p := range peers {
			s := Server{
				Suffrage: ServerSuffrage(suffrage), ID: ServerID(p.ID), Address: serverAddress(p.Addr),
			}
			if s.Suffrage == Nonvoter && p.Priority == stagingPriority {
				s.Suffrage = Staging
			}
			servers = append(servers, s)
		}
	}
	slices.SortFunc(servers, func(a, b Server) int { return cmp.Compare(a.ID, b.ID) })
	return Configuration{Servers: servers}
}

// sameServers reports whether a and b convert to the same configuration of hashicorp/raft.
func sameServers(a, b jraft.Configuration) bool {
	return slices.Equal(theirConfiguration(a).Servers, theirConfiguration(b).Servers)
}

// decodeConfiguration is [DecodeConfiguration] with an error in place of the panic.
func decodeConfiguration(l *Log) (jraft.Configuration, error) {
	var c Configuration
	if err := codec.NewDecoderBytes(l.Data, &codec.MsgpackHandle{}).Decode(&c); err != nil {
		return jraft.Configuration{}, fmt.Errorf("%w: %w", jraft.ErrCorrupt, err)
	}
	return ourConfiguration(l.Index, c)
}
