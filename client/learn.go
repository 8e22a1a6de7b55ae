package client

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"
)

// membersHeader asks for the members' URLs in a request, and lists them in a response.
const membersHeader = "Raft-Members"

const (
	// learnPause is how long the client does not ask again after it has got a list of members.
	learnPause = time.Second
	// maxLearned is the most members that the client takes from a list.
	maxLearned = 64
)

// feedKey is a context key that marks the requests of [Follow].
type feedKey struct{}

// askForList makes a request ask for the list of members, if that is due. A feed always asks, and with a value that makes
// the service end the stream when the list changes.
func (m *members) askForList(r *http.Request) {
	if r.Context().Value(feedKey{}) != nil {
		r.Header.Set(membersHeader, "follow")
	} else if m.wantsList() {
		r.Header.Set(membersHeader, "?")
	}
}

func (m *members) wantsList() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.learnedAt) >= learnPause
}

// learn takes the members from a response, if it lists them.
func (t *Transport) learn(source *member, response *http.Response) {
	if list := response.Header.Get(membersHeader); t.LearnMembers && list != "" {
		t.clock.keepOnly(t.members.learn(source.url, list))
	}
}

// learn replaces the learned members with those of a list, and returns all members.
func (m *members) learn(source *url.URL, list string) []*member {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.learnedAt = time.Now()
	all, usable := slices.Clone(m.given), false
	for text := range strings.SplitSeq(list, ",") {
		u, ok := parseMember(strings.TrimSpace(text))
		if !ok || !m.mayLearn(source, u) {
			continue
		}
		usable = true
		if findIn(all, u) != nil || len(all) == len(m.given)+maxLearned {
			continue
		}
		known := findIn(m.all, u)
		if known == nil {
			// A new member must pass a probe, because it may be catching up, or be unreachable from here.
			known = &member{url: u, health: health{failingSince: m.learnedAt, penalty: silencePenalty}}
		}
		all = append(all, known)
	}
	if !usable {
		return m.all
	}
	for _, old := range m.all {
		if old.cancelProbe != nil && !slices.Contains(all, old) {
			old.cancelProbe()
		}
	}
	m.all = all
	return all
}

// mayLearn reports whether requests to u, which source has listed, are as safe as those to each given URL.
func (m *members) mayLearn(source, u *url.URL) bool {
	// Another machine's loopback address would lead to a stranger on this machine.
	if isLoopback(u) && !isLoopback(source) {
		return false
	}
	// The source counts too, because whoever can forge a list can name a host for which they have a certificate.
	offered := min(protectionOf(source), protectionOf(u))
	return !slices.ContainsFunc(m.given, func(given *member) bool { return protectionOf(given.url) > offered })
}

// protection ranks how well a connection is guarded against impostors and eavesdroppers.
type protection int

const (
	unprotected protection = iota
	byLoopback
	byTLS
)

func protectionOf(u *url.URL) protection {
	switch {
	case u.Scheme == "https":
		return byTLS
	case isLoopback(u):
		return byLoopback
	}
	return unprotected
}

// isLoopback reports whether a connection to u stays on this machine.
func isLoopback(u *url.URL) bool {
	if ip, err := netip.ParseAddr(u.Hostname()); err == nil {
		return ip.IsLoopback() || ip.Unmap().IsUnspecified()
	}
	return strings.EqualFold(strings.TrimSuffix(u.Hostname(), "."), "localhost")
}
