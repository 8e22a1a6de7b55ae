package client

import (
	"net/http"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/net/leaderheader"
)

// This file implements [Transport].GroupOf. Each response has two tags: that of the process which has answered, and that
// of the process which leads the request's group. A tag is no address, so it can only select one of the client's members.

// maxHints is the number of groups whose leaders a Transport remembers.
const maxHints = 1 << 16

// process is what the client knows of the cluster's process at one URL. members.mu guards it.
type process struct {
	// tag is from the last response. It is zero if that response had none.
	tag leaderheader.Tag
	// waitingSince is when the first request since the member's last response was sent to it as a leader, or zero.
	waitingSince time.Time
	// refusals counts the latest failures in a row that were not a group's answer.
	refusals int
}

// groupName returns the name of the group that a request is for, or "".
func (t *Transport) groupName(r *http.Request) string {
	if t.GroupOf == nil {
		return ""
	}
	if name := t.GroupOf(r); leaderheader.IsName(name) {
		return name
	}
	return ""
}

// pickLeader returns the member that leads a group, for a new request. It returns nil if that member is unknown, or
// should be avoided. Requests are then spread, and those that reach the member show when it has recovered.
func (m *members) pickLeader(group string, write bool) *member {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	tag, known := m.leaders[group]
	if !known {
		return nil
	}
	for _, member := range m.all {
		p := &member.process
		if p.tag != tag || member.hasFailed() || member.stranger || member.pace.isAvoided(write, now) || p.refusals == maxLeaderRefusals {
			continue
		}
		if p.waitingSince.IsZero() {
			p.waitingSince = now
		}
		if now.Sub(p.waitingSince) < leaderPatience {
			return member
		}
	}
	return nil
}

// noteLeader learns from a member's response to a request for a group, and removes the tags from that response.
func (m *members) noteLeader(from *member, group string, response *http.Response) {
	own, leader := leaderheader.Parse(response.Header.Get(leaderheader.Name))
	response.Header.Del(leaderheader.Name)
	m.mu.Lock()
	defer m.mu.Unlock()
	p := &from.process
	p.tag, p.waitingSince = own, time.Time{}
	// A 404 with a leader is the group's answer, and so the same on every process.
	if isFault(response.StatusCode) || (response.StatusCode >= http.StatusBadRequest && leader == 0) {
		p.refusals = min(p.refusals+1, maxLeaderRefusals)
	} else {
		p.refusals = 0
	}
	if leader != 0 {
		m.rememberLeader(group, leader)
	}
}

// rememberLeader forgets an arbitrary other group if there are too many. The caller holds m.mu.
func (m *members) rememberLeader(group string, leader leaderheader.Tag) {
	old, known := m.leaders[group]
	if old == leader {
		return
	}
	if !known && len(m.leaders) == maxHints {
		for other := range m.leaders {
			delete(m.leaders, other)
			break
		}
	}
	if m.leaders == nil {
		m.leaders = map[string]leaderheader.Tag{}
	}
	// The name may be a part of a long URL.
	m.leaders[strings.Clone(group)] = leader
}
