package service

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/net/groupheader"
	"github.com/jraft-go/jraft/node"
)

// identity tells a server's group from other groups, so that package client notices when another group has taken over an
// address. The zero value is an unknown identity.
type identity struct {
	// member is nil unless the server's backend is a single member.
	member atomic.Pointer[node.Node]
	cached atomic.Pointer[string]
}

// set is called once the backend runs. A process with many groups has only its cluster's name, because each of those
// groups may be founded anew while the process serves.
func (i *identity) set(b Backend, cluster string) {
	if n, ok := b.(*node.Node); ok {
		i.member.Store(n)
	} else {
		i.cached.Store(new(formatIdentity(cluster, 0)))
	}
}

// formatIdentity hashes both parts, because anybody who reaches the port may ask for the identity.
func formatIdentity(cluster string, life uint64) string {
	return fmt.Sprintf("%.6x.%.6x", sha256.Sum256([]byte(cluster)), sha256.Sum256(fmt.Append(nil, life)))
}

// current returns the identity, or "" if the member does not know its group yet.
func (i *identity) current() string {
	if n := i.member.Load(); n != nil {
		status := n.Status()
		if status.Configuration.Life == 0 || status.Applied == 0 {
			return ""
		}
		i.cached.Store(new(formatIdentity(status.Cluster, status.Configuration.Life)))
	}
	if own := i.cached.Load(); own != nil {
		return *own
	}
	return ""
}

// admits names the group in the response, if the request asks for that. It refuses a request for another group.
func (i *identity) admits(w http.ResponseWriter, r *http.Request) bool {
	// Remove the library's values, because a route may read its own, or pass the request on to another service.
	shared := groupheader.Take(r.Header, groupheader.Shared)
	expected := cmp.Or(groupheader.Take(r.Header, groupheader.Reserved), shared)
	if expected == "" {
		return true
	}
	fits := func(own string) bool { return expected == groupheader.Any || strings.Contains(expected, own) }
	own := i.cached.Load()
	if own == nil || !fits(*own) {
		own = new(i.current())
	}
	if *own == "" {
		return true
	}
	// Always send the group's identity in the reserved header, because a route may overwrite the shared header.
	w.Header().Set(groupheader.Reserved, *own)
	if shared != "" {
		w.Header().Set(groupheader.Shared, *own)
	}
	if !fits(*own) {
		_ = write(w, http.StatusMisdirectedRequest, Failure{Error: "the request is for another group", Next: "correct the address"})
	}
	return fits(*own)
}
