package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/internal/net/groupheader"
)

// This file keeps a Transport with its group when another server takes over a member's address. The first response
// names the group. Later requests name it too, and a member of another group refuses them before any route runs.
//
// A group that is imported from a backup has a new identity, and its clients must follow it. It differs from a stranger
// in that it never serves at the same time as the client's group.

// docs/internals/FORMAT.md describes this header.
const serviceHeader = "Raft-Service"

const (
	// maxGroups is more than one, because a gateway may pass different paths to different groups.
	maxGroups = 16
	// maxGroupBytes bounds the identity that the client copies from a response into its requests.
	maxGroupBytes = 64
	// successionTime is how long the client's group must be gone before a group of the same name replaces it.
	successionTime = 10 * time.Second
	// trustTime is how long one probe vouches for a member's responses that name no group.
	trustTime = 5 * time.Second
)

var errStranger = errors.New("the server at that address does not belong to this client's group; " +
	"if the group was replaced, make a new Transport with the members' URLs")

var errMisnamed = errors.New("the member has refused this attempt's header Raft-Group, which the client has now adapted; repeat the request")

// identity says whom a [Transport] calls. members.mu guards it.
type identity struct {
	// groups has the identities of the client's groups, the oldest first. It is empty until a response has named one.
	groups []string
	// service is the name with which their members answer probes. It is empty if a gateway hides the probes.
	service string
}

// occupant is what the client knows of the server at one URL. members.mu guards it.
type occupant struct {
	// unsurveyed is true if a probe is to ask the URL for its group, to check the client's first choice.
	unsurveyed bool
	// surveyed is the group that has answered that probe.
	surveyed string
	// stranger is true if the last response came from a server outside the client's groups.
	stranger bool
	// other is the last group at this URL that was not the client's, and otherSince is when it first answered.
	other      string
	otherSince time.Time
	// coexists is true if the client's group has served a request after otherSince.
	coexists bool
	// trustUntil is the time until which a response that names no group needs no probe.
	trustUntil time.Time
}

// groupOf returns the identity of the group that has sent a response, or "".
func groupOf(response *http.Response) string {
	group, reserved := response.Header.Get(groupheader.Shared), response.Header.Get(groupheader.Reserved)
	// The shared header may have the program's value, above all if the program has also set it in the request.
	isProgramsRequest := response.Request != nil && response.Request.Header.Get(groupheader.Reserved) != ""
	if !groupheader.IsLibraryValue(group) && (reserved != "" || isProgramsRequest) {
		group = reserved
	}
	if len(group) > maxGroupBytes || !strings.Contains(group, ".") || strings.Contains(group, ",") {
		return ""
	}
	return group
}

// nameOf returns the part of a group's identity that survives an import.
func nameOf(group string) string {
	name, _, _ := strings.Cut(group, ".")
	return name
}

// nameGroups adds the groups that may serve a request to its header. Whatever answers at a sole URL is the service.
func (m *members) nameGroups(h http.Header) {
	// A proxy may have copied the values of another client into the request.
	groupheader.Take(h, groupheader.Shared)
	groupheader.Take(h, groupheader.Reserved)
	m.mu.Lock()
	defer m.mu.Unlock()
	expected := groupheader.Any
	if len(m.groups) > 0 && len(m.all) > 1 {
		expected = strings.Join(m.groups, ",")
	}
	name := groupheader.Shared
	if len(h[name]) > 0 {
		name = groupheader.Reserved
	}
	h[name] = slices.Insert(h[name], 0, expected)
}

// rejectStranger returns o, or a failure in its place if the response has not come from the client's group.
func (c *call) rejectStranger(from *member, o outcome) outcome {
	own := c.t.isFromOwnGroup(c.request.Context(), from, &o)
	// The client's group has refused this attempt all the same if the client has only now accepted that group.
	refused := o.response.StatusCode == http.StatusMisdirectedRequest && groupOf(o.response) != "" &&
		o.response.Header.Get(routeHeader) == ""
	if own && !refused {
		groupheader.Take(o.response.Header, groupheader.Shared)
		groupheader.Take(o.response.Header, groupheader.Reserved)
		return o
	}
	o.discard()
	cause := errStranger
	if own {
		cause = errMisnamed
	}
	return outcome{err: fmt.Errorf("%s: %w", from.url.Host, cause), retryable: true, unapplied: refused}
}

func (t *Transport) isFromOwnGroup(ctx context.Context, from *member, o *outcome) bool {
	m := t.members
	if group := groupOf(o.response); group != "" {
		own, first := m.noteGroup(from, group, !o.retryable && !isBehind(o.response))
		if first {
			t.startProbes()
		}
		return own
	}
	if o.retryable || m.trusts(from) {
		return true
	}
	// The response is from a gateway, a member that does not know its group yet, or an unrelated server. A probe tells them apart.
	probing, cancel := context.WithTimeout(ctx, t.attemptTimeout())
	defer cancel()
	response := t.probe(probing, from, http.Header{})
	m.mu.Lock()
	defer m.mu.Unlock()
	m.identify(from, response, true)
	if from.stranger {
		return false
	}
	if ctx.Err() == nil {
		from.trustUntil = time.Now().Add(trustTime)
	}
	return true
}

func (m *members) trusts(member *member) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.service == "" || len(m.all) == 1 || (!member.stranger && time.Now().Before(member.trustUntil))
}

// noteGroup records which group has answered an attempt. It reports whether that group is the client's, and whether it
// is the first group that has answered.
func (m *members) noteGroup(from *member, group string, served bool) (own, first bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	first = len(m.groups) == 0
	if first {
		m.groups = []string{group}
		for _, given := range m.given {
			given.unsurveyed = true
		}
	}
	own = m.accepts(from, group)
	if own && served {
		for _, member := range m.all {
			member.coexists = member.other != ""
		}
	}
	return own, first
}

// identify updates from.stranger from the response to a probe, which may be nil. Unless suspected is true, only a
// response that names a group counts, because a gateway may hide the probes of some URLs. The caller holds m.mu.
func (m *members) identify(from *member, response *http.Response, suspected bool) {
	if response == nil || len(m.groups) == 0 {
		return
	}
	group, service := groupOf(response), response.Header.Get(serviceHeader)
	switch {
	case group != "":
		if m.accepts(from, group) {
			m.service = cmp.Or(service, m.service)
		}
	case !suspected || response.StatusCode >= http.StatusInternalServerError:
	default:
		from.stranger = service != m.service
	}
}

// noteSurvey corrects the client's first choice if most given URLs belong to another group. The caller holds m.mu.
func (m *members) noteSurvey(from *member, response *http.Response) {
	from.unsurveyed = false
	if response == nil || groupOf(response) == "" {
		return
	}
	from.surveyed = groupOf(response)
	votes := 0
	for _, given := range m.given {
		if given.surveyed == from.surveyed {
			votes++
		}
	}
	if votes > len(m.given)/2 && !slices.Contains(m.groups, from.surveyed) {
		m.groups = nil
		m.adopt(from.surveyed)
	}
}

// accepts records that a group has answered at a URL, and reports whether the client may use that group. The caller
// holds m.mu.
func (m *members) accepts(from *member, group string) bool {
	from.trustUntil, from.stranger = time.Time{}, !slices.Contains(m.groups, group)
	if !from.stranger {
		return true
	}
	if from.other != group {
		from.other, from.otherSince, from.coexists = group, time.Now(), false
	}
	if m.succeeds(from) {
		m.adopt(group)
	}
	return !from.stranger
}

// succeeds reports whether the other group at a URL has taken the place of the client's group. That is so if it answers
// at all URLs, or if it has the same name, and the client's group has been gone ever since it appeared.
func (m *members) succeeds(at *member) bool {
	everywhere, gone := true, time.Since(at.otherSince) >= successionTime
	for _, member := range m.all {
		if member.other == at.other {
			gone = gone && !member.coexists
		} else {
			everywhere, gone = false, gone && member.hasFailed()
		}
	}
	return everywhere || (gone && nameOf(at.other) == nameOf(m.groups[len(m.groups)-1]))
}

// adopt adds a group to the client's, and puts its members into use.
func (m *members) adopt(group string) {
	m.groups = append(m.groups[max(len(m.groups)+1-maxGroups, 0):], group)
	for _, member := range m.all {
		if member.other == group {
			member.other, member.stranger = "", false
			member.clear()
		}
	}
}
