package main

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

// parseChange builds a membership change from the user's arguments, which are keyed by operation, such as "add" or
// "remove".
func parseChange(typed url.Values) (c remote.Change, err error) {
	c = remote.Change{}
	for parameter, args := range typed {
		// Some operations take only member IDs. The others, including "witness", take ID=HOST:PORT.
		if !remote.TakesAddress(parameter) && parameter != "witness" {
			for _, id := range cli.Items(args...) {
				c[parameter] = append(c[parameter], raft.Peer{ID: raft.PeerID(id)})
			}
		} else if c[parameter], err = message.SplitPeers(args); err != nil {
			return nil, cli.Failed(err, "correct the command")
		}
	}
	return c, nil
}

// absentFrom returns the IDs that a change removes although they are not members. Such IDs are allowed, so that a
// removal can be repeated. But an ID that differs from a member's ID only in case is an error.
func absentFrom(c remote.Change, s *remote.Status) (absent []string, err error) {
	for _, p := range c["remove"] {
		id := string(p.ID)
		if s.MemberWith(p.ID).ID != "" || len(s.Members) == 0 {
			continue
		}
		for _, m := range s.Members {
			if strings.EqualFold(string(m.ID), id) {
				return nil, cli.Failed(fmt.Errorf("%s is not a member, but %s is", id, m.ID),
					"correct the id: ids are case-sensitive")
			}
		}
		absent = append(absent, id)
	}
	return absent, nil
}

// checkRemoval returns an error if the voters that remain would not be a valid configuration.
func checkRemoval(s *remote.Status, ids []string) error {
	var now raft.Configuration
	for _, m := range s.Members {
		p := raft.Peer{ID: m.ID, Addr: m.Addr, Priority: m.Priority}
		if m.Witness {
			p.Priority = raft.Witness
		}
		if m.Role == "voter" {
			now.Voters = append(now.Voters, p)
		}
	}
	removal := message.Edit{Kind: message.EditRemove}
	for _, id := range ids {
		removal.Peers = append(removal.Peers, raft.Peer{ID: raft.PeerID(id)})
	}
	_, err := message.ApplyEdits(&now, []message.Edit{removal})
	return err
}

// changeMembers requests a membership change, and prints the new members.
func (t *tool) changeMembers(ctx context.Context, typed url.Values) error {
	c, err := parseChange(typed)
	if err != nil {
		return err
	}
	var absent []string
	stop := t.ShowProgress(ctx, t.changeProgress)
	s, err := t.ChangeMembers(ctx, c, 0, func(s *remote.Status) (err error) {
		absent, err = absentFrom(c, s)
		return err
	})
	stop()
	if err != nil {
		return err
	}
	text := "done. "
	if len(c) == 1 && len(absent) > 0 && len(absent) == len(c["remove"]) {
		text = "nothing to remove. "
	}
	for _, id := range absent {
		text += id + " was not a member. "
	}
	return t.Print(s, text+"Members: "+s.Names())
}

// changeProgress says how far the new voters have caught up. Only the leader knows that.
func (t *tool) changeProgress(ctx context.Context) string {
	v, err := t.Look(ctx)
	if err != nil || len(v.Best().CatchingUp) == 0 {
		return "waiting for the change to be committed"
	}
	s := v.Best()
	var list []string
	for _, id := range s.CatchingUp {
		text := string(id)
		if at, known := s.CaughtUpTo[id]; known {
			text += fmt.Sprintf(" (entry %d of %d)", at, s.Log.Last)
		}
		list = append(list, text)
	}
	return "catching up: " + strings.Join(list, ", ")
}
