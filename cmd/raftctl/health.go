package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// health is a member's verdict, see node.Health. raftctl adds only what no single member can know:
// who does not answer, and whether the answers fit together.
type health struct {
	OK          bool      `json:"ok"`
	Leads       bool      `json:"leads"`
	CanCommit   bool      `json:"can_commit"`
	Spare       uint      `json:"spare"`
	Unconfirmed []string  `json:"unconfirmed,omitempty"`
	Problems    []finding `json:"problems,omitempty"`
	Warnings    []finding `json:"warnings,omitempty"`
}

type finding struct {
	Member string `json:"member,omitempty"`
	Kind   string `json:"kind"`
	Text   string `json:"text"`
}

func (f finding) String() string {
	if f.Member == "" {
		return f.Text
	}
	return f.Member + ": " + f.Text
}

func (f finding) sameProblem(as finding) bool { return f.Member == as.Member && f.Kind == as.Kind }

// A healthy member is confirmed within a few heartbeats of an election or a restart. raftctl waits
// confirmTime for that.
const (
	confirmTime  = 2 * time.Second
	confirmPause = 100 * time.Millisecond
)

// lookUntilConfirmed asks all members, and again while some are neither known to work nor known not
// to. Those that remain so are problems.
func (c *client) lookUntilConfirmed(ctx context.Context) (*view, error) {
	v, err := c.look(ctx)
	if err != nil {
		return v, err
	}
	first := time.Now()
	committed, deadline := v.best().Log.Committed, first.Add(confirmTime)
	for err == nil && len(v.Problems) == 0 {
		open := append(v.unconfirmed(committed), v.unheard(first)...)
		if len(open) == 0 || time.Now().After(deadline) {
			v.Problems = append(v.Problems, open...)
			break
		}
		select {
		case <-ctx.Done():
			deadline = time.Time{}
		case <-time.After(confirmPause):
			v, err = c.look(ctx)
		}
	}
	return v, err
}

// unconfirmed has a line for each member that the leader has not seen to work, or that has not
// applied the log up to an index. The latter covers members that don't tell the leader.
func (v *view) unconfirmed(committed uint64) (lines []string) {
	best := v.best()
	for _, m := range best.Members {
		switch s := v.of(m.ID); {
		case s != nil && s.Log.Applied < committed:
			lines = append(lines, fmt.Sprintf(
				"%s: has applied %d of %d entries: wait until it has caught up",
				m.ID, s.Log.Applied, best.Log.Committed))
		case s != nil && (s.Term != best.Term || s.Leader != best.Leader):
			lines = append(lines, fmt.Sprintf("%s: has leader %s in term %d, unlike %s: ask again", m.ID,
				s.Leader, s.Term, best.ID))
		case v.Health != nil && slices.Contains(v.Health.Unconfirmed, m.ID):
			lines = append(lines, m.ID+": the leader has not seen it work yet: ask again")
		}
	}
	return lines
}

// unheard has a line for each member that was not asked, unless the leader has heard it since a
// time. It may have stopped a moment ago, and silence takes seconds to become a problem.
func (v *view) unheard(since time.Time) (lines []string) {
	for _, m := range v.best().Members {
		ago, err := time.ParseDuration(m.LastHeard)
		if err == nil && v.of(m.ID) == nil && v.At.Add(-ago).Before(since) {
			lines = append(lines, fmt.Sprintf(
				"%s: not heard by the leader for %v: see that it runs, and name its address, too", m.ID, ago))
		}
	}
	return lines
}

func (v *view) problems(best *status) []string {
	out := append([]string{}, v.splits()...)
	add := func(format string, args ...any) {
		line := fmt.Sprintf(format, args...)
		if !slices.Contains(out, line) { // a member and the leader may say the same
			out = append(out, line)
		}
	}
	if best.Leader == "" {
		v.whyLeaderless(best, add)
	}
	group := v.largestGroup()
	var told []finding // several members may see one problem, and word it differently
	tell := func(list []finding) {
		for _, f := range list {
			if f.Kind == "" || !slices.ContainsFunc(told, f.sameProblem) {
				add("%v", f)
			}
		}
		told = append(told, list...)
	}
	for _, s := range v.Answers {
		if !slices.Contains(group, s) {
			add("%s: belongs to another group than %s, and is left out of the table", s.ID, best.ID)
		}
		tell(s.ownProblems())
	}
	tell(best.groupProblems())
	for _, s := range group {
		if s.Role != "leader" {
			tell(s.groupProblems())
		}
	}
	if len(best.CatchingUp) > 0 {
		add("catching up before they become voters: %s", strings.Join(best.CatchingUp, ", "))
	}
	for _, addr := range slices.Sorted(maps.Keys(v.Silent)) {
		add("no answer from %s: %s", addr, v.Silent[addr])
	}
	return out
}

// ownProblems returns what a member says about itself.
func (s *status) ownProblems() (list []finding) {
	if s.Health != nil {
		others := func(f finding) bool { return f.Member != s.ID }
		return slices.DeleteFunc(slices.Clone(s.Health.Problems), others)
	}
	for _, text := range s.Problems {
		list = append(list, finding{Member: s.ID, Text: text})
	}
	return list
}

// silence is for how long a leader without a verdict may hear nothing from a member. Leaders
// usually hear from everybody ten times a second.
const silence = 2 * time.Second

// groupProblems returns all problems in a member's verdict. If its release gives none, they are
// gathered from the rest of its status.
func (s *status) groupProblems() (list []finding) {
	if s.Health != nil {
		return s.Health.Problems
	}
	add := func(id, text string) { list = append(list, finding{Member: id, Text: text}) }
	for _, m := range s.Members {
		if d, err := time.ParseDuration(m.LastHeard); err == nil && d >= silence {
			add(m.ID, fmt.Sprintf("not heard by the leader for %v: see that it runs and can be reached",
				d.Round(time.Second)))
		}
		for _, text := range m.Problems {
			add(m.ID, text)
		}
	}
	if s.ChangingTo != "" {
		add("", "the members are being changed to: "+s.ChangingTo)
	}
	if s.TransferTo != "" {
		add("", "leadership is being handed to "+s.TransferTo)
	}
	return list
}

// whyLeaderless counts the voters that answer: without a majority nobody can lead.
func (v *view) whyLeaderless(best *status, add func(string, ...any)) {
	if len(best.Members) == 0 {
		add("nobody leads: no machine that answers is a member of a group")
		return
	}
	var voters int
	var silent, mayLead []string
	for _, m := range best.Members {
		if m.Role != "voter" {
			continue
		}
		if voters++; v.of(m.ID) == nil {
			silent = append(silent, m.ID)
		}
		if m.Priority != raft.NeverLeader {
			mayLead = append(mayLead, m.ID)
		}
	}
	need, here := voters/2+1, voters-len(silent)
	answers := func(id string) bool { return v.of(id) != nil }
	if here >= need && !slices.ContainsFunc(mayLead, answers) {
		add("nobody leads: every voter that answers has the priority NeverLeader. Start %s, or ask "+
			"with --addr", strings.Join(mayLead, " or "))
		return
	}
	if here >= need {
		add("nobody leads, although %d of %d voters answer: they may be electing a leader, or not "+
			"reach each other", here, voters)
		return
	}
	add("nobody leads: %d of %d voters answer, and %d are needed. Start %s, or ask them with --addr",
		here, voters, need, strings.Join(silent, ", "))
}

// conclusion returns the lines below the table of members. It leaves out the leader's count of
// spare voters if there are problems and the leader knows of none.
func (v *view) conclusion() (lines []string) {
	if h := v.Health; h != nil {
		if unaware := h.OK && len(v.Problems) > 0; h.CanCommit && !unaware {
			lines = append(lines, "the group commits, and "+spareText(h.Spare))
		}
		for _, f := range h.Warnings {
			if f.Kind != "unreported" || v.of(f.Member) == nil { // else it was asked directly
				lines = append(lines, "warning: "+f.String())
			}
		}
	}
	for _, s := range v.Answers {
		if s.Autopilot != "" {
			lines = append(lines, fmt.Sprintf("autopilot of %s: %s", s.ID, s.Autopilot))
		}
	}
	switch {
	case len(v.Problems) > 0:
		return append(lines, v.Problems...)
	case v.best().Role != "leader":
		return append(lines,
			"no problems found, but only the leader knows how the others are: name its address, too")
	}
	return append(lines, "no problems found")
}

func spareText(spare uint) string {
	switch spare {
	case 0:
		return "has no voter to spare: stopping one may stop the group"
	case 1:
		return "has 1 voter to spare"
	}
	return fmt.Sprintf("has %d voters to spare", spare)
}

// check makes the exit code tell scripts about problems, which are explained in the output.
func (v *view) check(spare uint) error {
	switch {
	case len(v.Problems) > 0:
		return failed(fmt.Errorf("problems found: %d", len(v.Problems)), "see the output")
	case v.best().Role != "leader":
		return failed(errors.New("the leader was not asked, and only it knows how the others are"),
			"name its address, too")
	case spare > 0 && v.Health == nil:
		return failed(errors.New("the leader's release does not say how many voters may fail"),
			"use --check without --spare until it is upgraded")
	case spare > 0 && v.Health.Spare < spare:
		return failed(errors.New("the group "+spareText(v.Health.Spare)), "add voters that may lead")
	}
	return nil
}
