package wire

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A sofa-jraft peer is written as "host:port", "host:port:idx", "host:port::priority" or "host:port:idx:priority".
// Its id in this library is "host_port" or "host_port_idx", because peer ids can't contain a colon. The sofa-jraft
// priorities -1, 0 and n map to 0, NeverLeader and n.

// ErrPeer is wrapped by errors about peers that one of the two libraries can't represent.
var ErrPeer = errors.New("invalid peer")

// ParsePeer reads a peer of sofa-jraft.
func ParsePeer(s string) (raft.Peer, error) {
	parts := strings.Split(s, ":")
	if len(parts) < 2 || len(parts) > 4 || parts[0] == "" || parts[0] == "[" {
		return raft.Peer{}, fmt.Errorf("%w %.100q: need host:port[:idx[:priority]], and no IPv6 address",
			ErrPeer, s)
	}
	numbers := [4]int{3: -1}
	for i := 1; i < len(parts); i++ {
		if parts[i] == "" && i == 2 {
			continue
		}
		n, err := strconv.Atoi(parts[i])
		if err != nil || (n < 0 && i < 3) || n < -1 || strconv.Itoa(n) != parts[i] {
			return raft.Peer{}, fmt.Errorf("%w %.100q: %.20q is not a number", ErrPeer, s, parts[i])
		}
		numbers[i] = n
	}
	p := raft.Peer{ID: raft.PeerID(parts[0] + "_" + parts[1]), Addr: parts[0] + ":" + parts[1]}
	if host, _, err := net.SplitHostPort(p.Addr); err != nil || host == "" {
		return raft.Peer{}, fmt.Errorf("%w %.100q: %.100q is not a host", ErrPeer, s, parts[0])
	}
	if numbers[2] != 0 {
		p.ID += raft.PeerID("_" + parts[2])
	}
	switch priority := numbers[3]; priority {
	case -1:
	case 0:
		p.Priority = raft.NeverLeader
	default:
		p.Priority = priority
	}
	if err := p.ID.Validate(); err != nil {
		return raft.Peer{}, fmt.Errorf("%w %.100q: %w", ErrPeer, s, err)
	}
	return p, nil
}

// FormatPeer is the inverse of [ParsePeer]. It fails unless the id is derived from the address.
func FormatPeer(p raft.Peer) (string, error) {
	if p.Priority == raft.Witness {
		return "", fmt.Errorf("%w: %s is a witness, which sofa-jraft does not support", ErrPeer, p.ID)
	}
	made := strings.ReplaceAll(p.Addr, ":", "_")
	idx, ok := strings.CutPrefix(string(p.ID), made)
	if ok && idx != "" {
		idx, ok = strings.CutPrefix(idx, "_")
	}
	s := p.Addr
	if idx != "" {
		s += ":" + idx
	}
	if p.Priority != 0 {
		if idx == "" {
			s += ":"
		}
		s += ":" + strconv.Itoa(max(p.Priority, 0))
	}
	if again, err := ParsePeer(s); !ok || err != nil || again != p {
		return "", fmt.Errorf("%w: sofa-jraft identifies members by their address, so the one at %s "+
			"must have the id %s, not %s", ErrPeer, p.Addr, made, p.ID)
	}
	return s, nil
}

// MemberID returns the id that the member at an address must have.
func MemberID(addr string) (raft.PeerID, error) {
	p, err := ParsePeer(addr)
	return p.ID, err
}

// ParsePeers reads a list of peers.
func ParsePeers(list []string) (peers []raft.Peer, err error) {
	if len(list) > raft.MaxMembers {
		return nil, fmt.Errorf("%w: a list of %d peers, the limit is %d", ErrPeer, len(list), raft.MaxMembers)
	}
	for _, s := range list {
		p, err := ParsePeer(s)
		if err != nil {
			return nil, err
		}
		peers = append(peers, p)
	}
	return peers, nil
}

// FormatPeers writes a list of peers.
func FormatPeers(list []raft.Peer) (texts []string, err error) {
	for _, p := range list {
		s, err := FormatPeer(p)
		if err != nil {
			return nil, err
		}
		texts = append(texts, s)
	}
	return texts, nil
}

// ParseConfiguration builds a configuration from sofa-jraft's lists of peers. If no voter may lead, which sofa-jraft
// allows, the priorities are ignored.
func ParseConfiguration(peers, oldPeers, learners []string) (raft.Configuration, error) {
	var c raft.Configuration
	var errs [3]error
	c.Voters, errs[0] = ParsePeers(peers)
	c.Outgoing, errs[1] = ParsePeers(oldPeers)
	c.Learners, errs[2] = ParsePeers(learners)
	mayLead := false
	for _, p := range c.Voters {
		mayLead = mayLead || p.Priority != raft.NeverLeader
	}
	for i := range c.Voters {
		if !mayLead {
			c.Voters[i].Priority = 0
		}
	}
	if err := errors.Join(errs[:]...); err != nil {
		return raft.Configuration{}, err
	}
	message.SetIncarnations(&c, func(raft.PeerID) uint64 { return message.ForeignIncarnation })
	if err := c.Validate(); err != nil {
		return raft.Configuration{}, fmt.Errorf("%w: %w", ErrPeer, err)
	}
	return c, nil
}

// formatConfiguration is the inverse of [ParseConfiguration].
func formatConfiguration(c *raft.Configuration) (peers, oldPeers, learners []string, err error) {
	var errs [3]error
	peers, errs[0] = FormatPeers(c.Voters)
	oldPeers, errs[1] = FormatPeers(c.Outgoing)
	learners, errs[2] = FormatPeers(c.Learners)
	return peers, oldPeers, learners, errors.Join(errs[:]...)
}

// ParseMeta reads the description of a snapshot.
func ParseMeta(m *SnapshotMeta) (raft.SnapshotMeta, error) {
	c, err := ParseConfiguration(m.Peers, m.OldPeers, m.Learners)
	if err != nil {
		return raft.SnapshotMeta{}, err
	}
	last, err := ParseLogID(m.LastTerm, m.LastIndex)
	// sofa-jraft does not send the log index of the configuration, so use the snapshot's last index instead.
	c.Index = last.Index
	return raft.SnapshotMeta{Last: last, State: last.Index, Configuration: c}, err
}

// FormatMeta is the inverse of [ParseMeta].
func FormatMeta(m *raft.SnapshotMeta) (s SnapshotMeta, err error) {
	s.LastIndex, s.LastTerm = int64(m.Last.Index), int64(m.Last.Term)
	s.Peers, s.OldPeers, s.Learners, err = formatConfiguration(&m.Configuration)
	return s, err
}
