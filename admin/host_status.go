package admin

import (
	"fmt"
	"net/http"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// hostHealthz fails only with the whole Host. A restart for one failed group would cost all others
// an election, again and again if a command is the cause.
func (h *hostHandler) hostHealthz(w http.ResponseWriter, _ *http.Request) {
	err := h.host.Err()
	if cause := h.host.ListenerError(); cause != nil && err == nil {
		err = fmt.Errorf("the transport accepts no more connections: %w", cause)
	}
	if err != nil {
		reply(w, http.StatusServiceUnavailable, verdict{Error: err.Error()})
		return
	}
	reply(w, http.StatusOK, verdict{OK: true})
}

// hostReadyz names no group, because everybody may ask it.
func (h *hostHandler) hostReadyz(w http.ResponseWriter, _ *http.Request) {
	switch err := h.serviceReady(); {
	case err != nil:
		reply(w, http.StatusServiceUnavailable, verdict{Error: err.Error()})
	case !h.host.Health().Ready:
		reply(w, http.StatusServiceUnavailable, verdict{
			Error: "most groups of this process don't run, have no leader, or are behind: see /status",
		})
	default:
		reply(w, http.StatusOK, verdict{OK: true})
	}
}

// hostStatus is a [node.HostStatus] in JSON.
type hostStatus struct {
	ID      raft.PeerID `json:"id"`
	Cluster string      `json:"cluster,omitempty"`
	Addr    string      `json:"addr"`
	Drained bool        `json:"drained,omitempty"`
	Retired bool        `json:"retired,omitempty"`
	Groups  groupCounts `json:"groups"`
	Fault   string      `json:"fault,omitempty"`
	Health  hostHealth  `json:"health"`
}

type groupCounts struct {
	Running    int `json:"running"`
	Failed     int `json:"failed"`
	Unstarted  int `json:"unstarted"`
	Leading    int `json:"leading"`
	Leaderless int `json:"leaderless"`
	Sleeping   int `json:"sleeping"`
}

type hostHealth struct {
	OK        bool                    `json:"ok"`
	CanCommit bool                    `json:"can_commit"`
	Ready     bool                    `json:"ready"`
	Spare     int                     `json:"spare"`
	Groups    map[node.GroupState]int `json:"groups"`
	Problems  []hostFinding           `json:"problems,omitempty"`
	Warnings  []hostFinding           `json:"warnings,omitempty"`
}

type hostFinding struct {
	finding
	Groups   int            `json:"groups"`
	Examples []raft.GroupID `json:"examples"`
}

func (h *hostHandler) hostStatus(w http.ResponseWriter, _ *http.Request) {
	s, v := h.host.Status(), h.host.Health()
	out := hostStatus{
		ID: s.ID, Cluster: s.Cluster, Addr: s.Addr, Drained: s.Drained, Retired: s.Retired,
		Groups: groupCounts{s.Running, s.Failed, s.Unstarted, s.Leading, s.Leaderless, s.Sleeping},
		Health: hostHealth{
			OK: v.OK(), CanCommit: v.CanCommit, Ready: v.Ready, Spare: v.Spare, Groups: v.Groups,
			Problems: hostFindingsOf(v.Problems), Warnings: hostFindingsOf(v.Warnings),
		},
	}
	if s.Fault != nil {
		out.Fault = s.Fault.Error()
	}
	reply(w, http.StatusOK, out)
}

func hostFindingsOf(list []node.HostFinding) (out []hostFinding) {
	for _, f := range list {
		out = append(out, hostFinding{finding(f.Finding), f.Groups, f.Examples})
	}
	return out
}
