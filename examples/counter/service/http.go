package service

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// handler is the API for clients. Any member answers any request.
//
//	curl -X POST http://127.0.0.1:8101/session
//	curl -X POST 'http://127.0.0.1:8101/add?session=ID&number=1&delta=5'
//	curl http://127.0.0.1:8101/get
//	curl http://127.0.0.1:8101/status
//	curl -X POST 'http://127.0.0.1:8101/members?add=n4=127.0.0.1:7104&remove=n2'
//	curl -X POST 'http://127.0.0.1:8101/transfer?to=n3'
//
// Below /raft/ are the operations that package admin brings. Open http://127.0.0.1:8101/raft/ to
// watch the group.
func (m *member) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /session", m.newSession)
	mux.HandleFunc("POST /add", m.add)
	mux.HandleFunc("GET /get", m.get)
	mux.HandleFunc("GET /status", m.status)
	mux.HandleFunc("POST /members", m.changeMembers)
	mux.HandleFunc("POST /transfer", m.transferLeadership)
	operations := admin.Handler(m.node, admin.WithAuthorize(anybody))
	mux.Handle("/raft/", http.StripPrefix("/raft", operations))
	return refuseWebPages(m.refuseIfRemoved(mux))
}

// anybody authorizes every request: in this example, whoever reaches the port may do everything.
func anybody(*http.Request) error { return nil }

// newSession creates a client session, and responds with its ID. The client sends this ID and a sequence number with
// each increment, so that the group can detect retries.
func (m *member) newSession(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), RequestTimeout)
	defer cancel()
	session, err := m.node.NewSession(ctx)
	if err != nil {
		fail(w, err)
		return
	}
	reply(w, session.ID())
}

// add replicates an increment. It answers once a majority has it on disk and it has been applied.
func (m *member) add(w http.ResponseWriter, r *http.Request) {
	var number uint64
	var delta int64
	_, err := fmt.Sscan(r.FormValue("number")+" "+r.FormValue("delta"), &number, &delta)
	if err != nil {
		http.Error(w, "need session=ID&number=1&delta=N, with number=2 for the next one",
			http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), RequestTimeout)
	defer cancel()
	once := node.Once(raft.SessionID(r.FormValue("session")), number)
	result, err := m.node.Apply(ctx, fmt.Append(nil, delta), once)
	if err != nil {
		fail(w, err)
		return
	}
	w.Header().Set(membersHeader, strings.Join(m.httpAddrs(), " "))
	reply(w, result.Value)
}

// membersHeader lists the HTTP addresses of the current members, so that a client can follow membership changes.
const membersHeader = "Counter-Members"

func (m *member) httpAddrs() (addrs []string) {
	configuration := m.node.Status().Configuration
	for _, p := range configuration.Members() {
		addrs = append(addrs, m.options.HTTPAddr(p))
	}
	return addrs
}

// get reads the counter. Query makes sure that this member has applied every increment that was acknowledged earlier by
// any member.
func (m *member) get(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), RequestTimeout)
	defer cancel()
	total, err := node.Query(ctx, m.node, m.counter.Read)
	if err != nil {
		fail(w, err)
		return
	}
	reply(w, total)
}

// changeMembers adds and removes members in one atomic membership change. It responds when the change is complete.
func (m *member) changeMembers(w http.ResponseWriter, r *http.Request) {
	changes, err := parseChanges(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), ChangeTimeout)
	defer cancel()
	if _, err := m.node.ChangePeers(ctx, changes...); err != nil {
		fail(w, err)
		return
	}
	m.status(w, r)
}

func parseChanges(r *http.Request) (changes []node.Change, err error) {
	if err := r.ParseForm(); err != nil {
		return nil, err
	}
	for _, id := range r.Form["remove"] {
		changes = append(changes, node.Remove(raft.PeerID(id)))
	}
	for _, id := range r.Form["promote"] {
		changes = append(changes, node.Promote(raft.PeerID(id)))
	}
	for kind, change := range map[string]func(...raft.Peer) node.Change{
		"add":     node.Add,
		"learner": node.AddLearner,
	} {
		for _, list := range r.Form[kind] {
			peers, err := raft.ParsePeers(list)
			if err != nil {
				return nil, err
			}
			changes = append(changes, change(peers...))
		}
	}
	return changes, nil
}

// transferLeadership hands leadership to the member in the parameter "to", or to the best one.
func (m *member) transferLeadership(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), ChangeTimeout)
	defer cancel()
	leader, err := m.node.TransferLeadership(ctx, raft.PeerID(r.FormValue("to")))
	if err != nil {
		fail(w, err)
		return
	}
	reply(w, leader)
}

// fail writes an error of the library as the response. For an increment, the error's text says whether the increment
// may still be applied.
func fail(w http.ResponseWriter, err error) {
	code := http.StatusServiceUnavailable // the client tries another member
	for _, final := range []error{
		raft.ErrSessionExpired, raft.ErrBadConfiguration, raft.ErrConfigurationStale,
		raft.ErrNotElectable,
	} {
		if errors.Is(err, final) {
			// Every member would return the same error, so tell the client not to retry.
			code = http.StatusConflict
		}
	}
	http.Error(w, err.Error(), code)
}

func reply(w http.ResponseWriter, body any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body) // an error means that the client has gone
}

// refuseWebPages refuses changes that a web page asks for. A page of any site can send requests
// from the browser of somebody who reaches this port; the browser then sets the header Origin.
// Clients of this service are not browsers, and don't set it.
func refuseWebPages(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Header.Get("Origin") != "" && !fromOwnPage(r) {
			http.Error(w, "requests from web pages are refused", http.StatusForbidden)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// fromOwnPage reports whether the request comes from a page that this member has served. The host must be an IP
// address, because any site can point its own DNS name at this address (DNS rebinding).
func fromOwnPage(r *http.Request) bool {
	host, _, _ := net.SplitHostPort(r.Host)
	return net.ParseIP(host) != nil && r.Header.Get("Origin") == "http://"+r.Host
}

// refuseIfRemoved rejects requests at once on a removed member, where they would wait in vain for a leader.
func (m *member) refuseIfRemoved(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m.node.Status().Removed && r.URL.Path != "/status" {
			http.Error(w, "this member was removed from the group", http.StatusServiceUnavailable)
			return
		}
		h.ServeHTTP(w, r)
	})
}
