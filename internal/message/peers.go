package message

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/raft"
)

// SplitPeers parses strings that each list one or more peers as id=address, such as the values of a repeated flag.
// Unlike [raft.ParsePeers], it does not validate the addresses; use [CheckNewPeers] for that.
func SplitPeers(lists []string) (all []raft.Peer, err error) {
	for _, list := range lists {
		items, err := address.Split(list)
		if err != nil {
			return nil, err
		}
		if len(items) == 0 {
			return nil, fmt.Errorf("%q is not id=host:port", list)
		}
		for _, item := range items {
			all = append(all, raft.Peer{ID: raft.PeerID(item.ID), Addr: item.Addr})
		}
	}
	return all, nil
}

// CheckNewPeers returns an error that wraps [raft.ErrBadConfiguration] if two peers share an address, or if the
// callback rejects an address. The callback sees only new or changed addresses, so that an existing bad one can't block
// membership changes.
func CheckNewPeers(stored *raft.Configuration, peers []raft.Peer, check func(string) error) error {
	errs := []error{checkAddrs(&raft.Configuration{Voters: peers})}
	for _, p := range peers {
		if old, member := stored.Peer(p.ID); member && old.Addr == p.Addr {
			continue
		}
		if err := check(p.Addr); err != nil {
			errs = append(errs, fmt.Errorf("%s has address %q: %w", p.ID, p.Addr, err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w: %w", raft.ErrBadConfiguration, err)
	}
	return nil
}

// Addressed returns the peers whose addresses are set by the given membership changes.
func Addressed(edits []Edit) (all []raft.Peer) {
	for _, e := range edits {
		switch e.Kind {
		case EditAdd, EditAddLearner, EditAddr, EditReplace:
			all = slices.Concat(all, e.Peers, e.Learners)
		}
	}
	return all
}
