package remote

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/raft"
)

// Change is a membership change. It maps each parameter of POST /members to its peers.
type Change map[string][]raft.Peer

// TakesAddress reports whether the values of a parameter of POST /members have the form ID=HOST:PORT.
func TakesAddress(parameter string) bool {
	return parameter == "add" || parameter == "learner" || parameter == "addr" || parameter == "replace"
}

func (c Change) form() url.Values {
	form := url.Values{}
	for parameter, peers := range c {
		for _, p := range peers {
			value := string(p.ID)
			if TakesAddress(parameter) {
				value += "=" + p.Addr
			} else if parameter == "priority" {
				value += "=" + strconv.Itoa(p.Priority)
			}
			form.Add(parameter, value)
		}
	}
	return form
}

// roleAfter maps a membership operation to the role that its peers have afterwards.
var roleAfter = map[string]string{
	"add": "voter", "replace": "voter", "promote": "voter", "learner": "learner", "demote": "learner", "remove": "",
}

// isMadeIn reports whether the members in s reflect the change.
func (c Change) isMadeIn(s Status) bool {
	for parameter, peers := range c {
		role, setsRole := roleAfter[parameter]
		for _, p := range peers {
			m := s.MemberWith(p.ID)
			if (setsRole && m.Role != role) || (TakesAddress(parameter) && m.Addr != p.Addr) ||
				(parameter == "witness" && !m.Witness) {
				return false
			}
		}
	}
	return len(s.Members) > 0
}

// ChangeMembers makes a change, and returns a status that has only the new membership. ifIndex is the index that the
// configuration must still have, or 0. before is as in [Request].
func (c *Client) ChangeMembers(ctx context.Context, change Change, ifIndex raft.Index, before func(*Status) error) (*Status, error) {
	form := change.form()
	if ifIndex > 0 {
		form.Set("if-index", fmt.Sprint(ifIndex))
	}
	s, raw, err := Call(ctx, c, Request{Path: "/members", Parameters: form, Before: before}, change.isMadeIn)
	if err != nil {
		return nil, err
	}
	s.raw = raw
	return &s, nil
}

// Transfer makes a voter the leader, or the best voter if to is empty. It also returns the member's answer.
func (c *Client) Transfer(ctx context.Context, to raft.PeerID) (raft.PeerID, json.RawMessage, error) {
	r := Request{Path: "/transfer", Parameters: url.Values{}}
	if to != "" {
		r.Parameters.Set("to", string(to))
	}
	s, raw, err := Call(ctx, c, r, func(s Status) bool { return s.Leader != "" && (to == "" || s.Leader == to) })
	return s.Leader, raw, err
}

// Snapshot takes a snapshot on the first full member that answers. The result is nil if that member has applied nothing.
func (c *Client) Snapshot(ctx context.Context) (*adminjson.Snapshot, json.RawMessage, error) {
	return Call(ctx, c, Request{Path: "/snapshot", Harmless: true},
		func(s *adminjson.Snapshot) bool { return s == nil || s.Index > 0 })
}
