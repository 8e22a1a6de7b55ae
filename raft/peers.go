package raft

import (
	"errors"
	"fmt"

	"github.com/jraft-go/jraft/internal/address"
)

// ParsePeers parses a list such as "n1=10.0.0.1:7000,n2=10.0.0.2:7000", for instance from a flag, an environment
// variable or a file. Commas or line breaks separate the peers. Spaces around ids and addresses, and a trailing comma,
// are ignored. So is the rest of a line from a # that begins the line or follows a space. An empty list has no peers.
//
// It rejects obvious mistakes, such as an unexpanded variable ("a:$PORT"), port 70000, or two peers with the same
// address. It accepts addresses for a custom dialer, such as "unix:/run/raft.sock". It also accepts "localhost:0",
// which lets a group's only member listen on any free port.
func ParsePeers(list string) ([]Peer, error) {
	items, err := address.Split(list)
	if err != nil {
		return nil, fmt.Errorf("raft: %w", err)
	}
	var peers []Peer
	for _, item := range items {
		peers = append(peers, Peer{ID: PeerID(item.ID), Addr: item.Addr})
	}
	errs := validPeers("peer", peers)
	if len(errs) == 0 {
		errs = mistypedAddrs(peers)
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	return peers, nil
}

func mistypedAddrs(peers []Peer) (errs []error) {
	owners := map[string]PeerID{}
	for _, p := range peers {
		if err := address.CheckTyped(p.Addr); err != nil {
			errs = append(errs, fmt.Errorf("raft: peer %s has address %q: %w", p.ID, p.Addr, err))
		} else if other, taken := owners[p.Addr]; taken {
			errs = append(errs, fmt.Errorf("raft: %s and %s have the same address %s", other, p.ID, p.Addr))
		}
		owners[p.Addr] = p.ID
	}
	return errs
}
