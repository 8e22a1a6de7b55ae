package admin

import (
	"net/http"

	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// links is the answer to GET /links. It has the value of [URLLabel] for each other process that has that label.
type links map[raft.PeerID]string

// add adds the other members of n's group.
func (l links) add(n *node.Node) {
	s := handle.Open(n).Status()
	for _, d := range s.Configuration.Descriptions {
		if _, isMember := s.Configuration.Peer(d.ID); isMember && d.ID != s.ID && d.Labels[URLLabel] != "" {
			l[d.ID] = d.Labels[URLLabel]
		}
	}
}

func (h *hostHandler) listLinks(w http.ResponseWriter, _ *http.Request) {
	out := links{}
	for n := range h.host.Groups() {
		out.add(n)
	}
	reply(w, http.StatusOK, out)
}

// listLinks reads the labels of the directory group, of which every process is a member. A cluster's other groups have none.
func (h *clusterHandler) listLinks(w http.ResponseWriter, _ *http.Request) {
	out := links{}
	if n := h.cluster.Pilot().Node(); n != nil {
		out.add(n)
	}
	reply(w, http.StatusOK, out)
}
