package service

import (
	"net/http"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/node"
)

// membersHeader asks for the members' URLs in a request, and lists them in a response.
const membersHeader = "Raft-Members"

// followValue is the value of membersHeader with which a client asks for a feed that ends when the members change.
const followValue = "follow"

// maxListBytes keeps a response's header within the 4 KiB that proxies commonly accept.
const maxListBytes = 3 << 10

// withMemberList implements [Config].ListMembers. A member that is behind lists nobody, since its list may be outdated.
func (s *Server) withMemberList(b Backend, routes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(membersHeader) != "" && !s.readiness.isBehind() {
			list := s.refreshMemberList(b)
			w.Header().Set(membersHeader, list)
			if ends, ok := r.Context().Value(streamKey{}).(*streamEnds); ok {
				ends.sentMembers = list
			}
		}
		routes.ServeHTTP(w, r)
	})
}

// refreshMemberList returns the current list of members, and stores it for [hasOutdatedMemberList].
func (s *Server) refreshMemberList(b Backend) string {
	list := memberList(labelsOfServers(b))
	s.readiness.members.Store(&list)
	return list
}

// hasOutdatedMemberList reports whether the client of a feed must reconnect to learn the current members. Only the start of
// a response lists them, so a client that does nothing but follow would be lost if its member were the last to be replaced.
func hasOutdatedMemberList(r *http.Request) bool {
	ends, ok := r.Context().Value(streamKey{}).(*streamEnds)
	if !ok || r.Header.Get(membersHeader) != followValue || ends.readiness.isBehind() {
		return false
	}
	list := ends.readiness.members.Load()
	return list != nil && *list != ends.sentMembers
}

// labelsOfServers returns the labels of each member, or of each process of a cluster, that serves clients.
func labelsOfServers(b Backend) (labels []map[string]string) {
	switch b := b.(type) {
	case clusterhealth.Holder:
		return clusterhealth.Unwrap(b).ActiveLabels()
	case *node.Node:
		c := b.Status().Configuration
		for _, d := range c.Descriptions {
			if _, isMember := c.Peer(d.ID); isMember && !c.IsWitness(d.ID) {
				labels = append(labels, d.Labels)
			}
		}
	}
	return labels
}

func memberList(members []map[string]string) string {
	var urls []string
	room := maxListBytes
	for _, labels := range members {
		base, ok := strings.CutSuffix(strings.TrimRight(labels[admin.URLLabel], "/"), adminPath)
		// A label that the program has set may have a password.
		if ok && len(base) < room && !strings.ContainsAny(base, "@?#,") && !slices.Contains(urls, base) {
			urls, room = append(urls, base), room-len(base)-1
		}
	}
	slices.Sort(urls)
	return strings.Join(urls, ",")
}
