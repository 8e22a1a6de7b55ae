package systems

import (
	dclient "github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"

	"github.com/jraft-go/jraft/bench/internal/control"
)

// host is a library that runs a member of many groups in one process.
type host interface {
	listen(id, dir string) (addr string, err error)
	// startGroup starts this process's member of a group. Groups are started in order, beginning with 0.
	startGroup(group int, peers []control.Peer, m *machine) error
	// leader reports whether a group's leader is known, and whether it is in this process.
	leader(group int) (known, here bool)
	applyTo(group int, cmd []byte) error
	stop() error
}

// dragonboatHost runs many dragonboat groups in one process. They share dragonboat's default log store. Its other
// store, "tan", is not used, because it keeps separate files for each group.
type dragonboatHost struct {
	dragonboats
	sessions []*dclient.Session
}

func (h *dragonboatHost) listen(id, dir string) (string, error) {
	addr, err := h.configure(id, dir, config.GetDefaultExpertConfig())
	if err != nil {
		return "", err
	}
	return addr, h.open(addr)
}

func (h *dragonboatHost) startGroup(group int, peers []control.Peer, m *machine) error {
	h.sessions = append(h.sessions, h.host.GetNoOPSession(uint64(group+1)))
	return h.startShard(uint64(group+1), peers, m, true)
}

func (h *dragonboatHost) leader(group int) (known, here bool) {
	leader, _, known, err := h.host.GetLeaderID(uint64(group + 1))
	return err == nil && known, leader == h.replica
}

func (h *dragonboatHost) applyTo(group int, cmd []byte) error {
	return completed(h.host.Propose(h.sessions[group], cmd, dragonboatTimeout))
}
