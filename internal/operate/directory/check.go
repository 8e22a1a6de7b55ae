package directory

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// ErrName is wrapped by the errors of [CheckName].
var ErrName = errors.New("invalid name")

// CheckName returns an error if name is invalid for a new group.
func CheckName(name string) error {
	if len(name) > MaxNameBytes || raft.GroupID(name).Validate() != nil {
		return fmt.Errorf(`%w: %.80q must have 1 to %d letters, digits or any of "._-"`, ErrName, name,
			MaxNameBytes)
	}
	return nil
}

// Check returns why a command is malformed, or nil.
func (c *Command) Check() error {
	var checks []error // one for each field that is set
	add := func(errs ...error) { checks = append(checks, errors.Join(errs...)) }
	if c.Join != nil {
		add(c.Join.Process.check())
	}
	if c.SetState != nil {
		add(c.SetState.ID.Validate(), checkState(c.SetState.State))
	}
	if c.NoLeaders != "" {
		add(c.NoLeaders.Validate())
	}
	if c.Forget != "" {
		add(c.Forget.Validate())
	}
	if c.Pause != nil {
		add()
	}
	if c.Create != nil {
		add(CheckName(c.Create.Name))
	}
	if c.Place != nil {
		add(c.Place.check())
	}
	if c.Ready != "" {
		add(c.Ready.Validate())
	}
	if len(c.Assign) > 0 {
		var errs []error
		for _, a := range c.Assign {
			errs = append(errs, a.ID.Validate(), checkReplicas(a.Replicas, a.Voters))
		}
		add(errs...)
	}
	if c.Delete != nil {
		add(raft.GroupID(RealName(c.Delete.Name)).Validate())
	}
	if c.Dropped != nil {
		add(c.Dropped.ID.Validate(), c.Dropped.On.Validate())
	}
	if c.Enlist != nil {
		add(c.Enlist.ID.Validate(), c.Enlist.On.Validate())
	}
	if len(c.Ended) > 0 {
		var errs []error
		for _, id := range c.Ended {
			errs = append(errs, id.Validate())
		}
		add(errs...)
	}
	if c.Release != 0 {
		add()
	}
	if c.Adopt != nil {
		add(c.Adopt.check())
	}
	if c.Claim != nil {
		add(c.Claim.check())
	}
	if c.Stage != nil {
		add(c.Stage.check())
	}
	if c.Activate != "" {
		add(c.Activate.Validate())
	}
	if len(checks) != 1 {
		return fmt.Errorf("a command does one thing, and this does %d", len(checks))
	}
	return checks[0]
}

func (a *Adopt) check() error {
	return errors.Join(raft.GroupID(a.Name).Validate(), a.ID.Validate(),
		checkReplicas(a.Replicas, a.Voters))
}

func (p Process) check() error {
	if p.State == "" {
		return p.ID.Validate()
	}
	return errors.Join(p.ID.Validate(), checkState(p.State))
}

func checkState(s notice.State) error {
	if s != notice.Active && s != notice.Drained && s != notice.Retired {
		return fmt.Errorf("%.20q is no state of a process", s)
	}
	return nil
}

func (p *Place) check() error {
	if p.First == 0 || p.First > MaxInSeries || len(p.Groups) == 0 {
		return fmt.Errorf("it places %d groups from number %d", len(p.Groups), p.First)
	}
	errs := []error{Series{Tag: p.Tag, Last: p.First + uint64(len(p.Groups)) - 1}.check()}
	for _, g := range p.Groups {
		var ids []raft.PeerID
		for _, f := range g.Founders {
			ids = append(ids, f.ID)
		}
		errs = append(errs, CheckName(RealName(g.Name)), checkReplicas(ids, len(ids)))
	}
	return errors.Join(errs...)
}

// TagAlphabet lists the characters allowed in the random tag of a generated group ID, which has the form
// "name.tag-number".
const TagAlphabet = "abcdefghijklmnopqrstuvwxyz0123456789"

func (s Series) check() error {
	if len(s.Tag) != TagBytes || strings.Trim(s.Tag, TagAlphabet) != "" || s.Last == 0 ||
		s.Last > MaxInSeries {
		return fmt.Errorf("the series %.20q with %d ids is malformed", s.Tag, s.Last)
	}
	var before uint64
	for _, span := range s.GivenUp {
		if span.First <= before || span.Last < span.First || span.Last > s.Last {
			return fmt.Errorf("the series %s can't have given up the numbers %v", s.Tag, span)
		}
		before = span.Last
	}
	return nil
}

func checkReplicas(ids []raft.PeerID, voters int) (err error) {
	distinct := len(slices.Compact(slices.Sorted(slices.Values(ids))))
	if distinct < len(ids) || voters < 1 || voters/2 >= len(ids) {
		return fmt.Errorf("%d replicas on %d processes can't have %d voters", len(ids), distinct, voters)
	}
	for _, id := range ids {
		err = errors.Join(err, id.Validate())
	}
	return err
}

func (g *Group) check() error {
	err := raft.GroupID(RealName(g.Name)).Validate()
	switch {
	case g.Phase == Placing && g.ID == "" && len(g.Replicas) == 0:
		return err
	case g.Phase == Founding || g.Phase == Found || g.Phase == Ready || g.Phase == Deleting:
		return errors.Join(err, g.ID.Validate(), checkReplicas(g.Replicas, g.Voters))
	}
	return fmt.Errorf("the group %.80q can't be in the phase %.20q", g.Name, g.Phase)
}
