package admin

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/jraft-go/jraft/internal/handle"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	verdicts "github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// The default and maximum number of groups on a page.
const (
	defaultLimit = 1000
	maxLimit     = 100_000
)

// groupQuery holds the parameters of /groups.
type groupQuery struct {
	prefix, leader, member, after string
	states                        []string
	limit                         int
	brief                         bool
}

// parseGroupQuery parses the parameters of /groups. It rejects unknown ones, so that a misspelled filter can't select
// all groups.
func parseGroupQuery(raw string, checkStates func([]string) error) (q groupQuery, err error) {
	form, err := url.ParseQuery(raw)
	if err != nil {
		return q, err
	}
	limit, brief := strconv.Itoa(defaultLimit), "false"
	single := map[string]*string{
		"prefix": &q.prefix, "leader": &q.leader, "member": &q.member, "after": &q.after,
		"limit": &limit, "brief": &brief,
	}
	for name, values := range form {
		switch into := single[name]; {
		case name == "state":
			q.states = strings.Split(strings.Join(values, ","), ",")
		case into == nil:
			return q, fmt.Errorf("there is no parameter %q, only prefix, state, leader, member, after, "+
				"limit, brief", name)
		case len(values) > 1 || (values[0] == "" && name != "prefix" && name != "after"):
			return q, fmt.Errorf("the parameter %s needs one value", name)
		default:
			*into = values[0]
		}
	}
	if q.limit, err = strconv.Atoi(limit); err != nil || q.limit < 1 || q.limit > maxLimit {
		return q, fmt.Errorf("limit=%s is not a number from 1 to %d", limit, maxLimit)
	}
	if q.brief, err = strconv.ParseBool(brief); err != nil {
		return q, fmt.Errorf("brief=%s is neither true nor false", brief)
	}
	return q, checkStates(q.states)
}

// passes reports whether a group matches the filters. It fetches the status and health only if a filter needs them. n
// is nil if the group is not started.
func (q *groupQuery) passes(g raft.GroupID, n *node.Node) bool {
	if !strings.HasPrefix(string(g), q.prefix) {
		return false
	}
	if q.leader != "" || q.member != "" {
		if n == nil {
			return false
		}
		s := handle.Open(n).Status()
		_, isMember := s.Configuration.Peer(raft.PeerID(q.member))
		if (q.leader != "" && string(s.Leader.ID) != q.leader) || (q.member != "" && !isMember) {
			return false
		}
	}
	return q.states == nil || slices.Contains(q.states, stateOf(n))
}

func stateOf(n *node.Node) string {
	if n == nil {
		return verdicts.Unstarted
	}
	return string(n.Health().State())
}

func (h *hostHandler) listGroups(w http.ResponseWriter, r *http.Request) {
	q, err := parseGroupQuery(r.URL.RawQuery, verdicts.CheckStates)
	if err != nil {
		fail(w, badRequest(err))
		return
	}
	out := adminjson.GroupList{
		ID: h.host.ID(), Groups: []adminjson.GroupRow{}, Addrs: map[raft.PeerID]string{},
	}
	for g := range h.host.Stored() {
		n, _ := h.host.Group(g)
		if !q.passes(g, n) {
			continue
		}
		out.Total++
		switch {
		case string(g) <= q.after:
		case len(out.Groups) < q.limit:
			out.Groups = append(out.Groups, describe(&out, g, n, q.brief))
		default:
			out.Next = out.Groups[q.limit-1].Group
		}
	}
	encode(w, http.StatusOK, out, "") // indentation would double the size
}

// describe returns the row of a group. Unless brief is set, it also adds the addresses of the members to l.Addrs.
func describe(l *adminjson.GroupList, g raft.GroupID, n *node.Node, brief bool) adminjson.GroupRow {
	if n == nil {
		return shortened(clusterhealth.Row(g, nil, clusterhealth.Unstarted(l.ID)), brief)
	}
	s := handle.Open(n).Status()
	if !brief {
		for _, p := range s.Configuration.Members() {
			l.Addrs[p.ID] = p.Addr
		}
	}
	return shortened(clusterhealth.Row(g, &s, n.Health()), brief)
}

func shortened(r adminjson.GroupRow, brief bool) adminjson.GroupRow {
	if brief {
		return adminjson.GroupRow{Group: r.Group, State: r.State, Leader: r.Leader, Sleeping: r.Sleeping}
	}
	return r
}
